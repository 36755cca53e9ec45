//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// proxyCommand compares proxies that serve the same backends.
type proxyCommand struct {
	Only     []string      `placeholder:"PROXY" help:"Measure only these: pingd, pingd-log, pingd-full (log, rate limit, cookie and routes), pingd-goroutines, haproxy, nginx, caddy."`
	Shapes   []proxyShape  `default:"idle:10000,get:1,get:8,get:64,get:512,large:64,post:64,new:64,tls:64,h2:64,shake:8,again:8,join:50,slow:5000" placeholder:"KIND:CLIENTS,..." help:"Loads, one after the other: get (small answers), large (64 KiB), post (15 KiB up), new (a connection each), tls (small answers over TLS), h2 (over HTTP/2), shake and again (a TLS connection each; again: resumed), join (64 clients over TLS beside so many new ones a second), idle, slow (quick clients beside slow ones)."`
	Beside   string        `placeholder:"PATH" help:"Measure this pingd, too, such as the last release."`
	PHP      bool          `help:"Compare pingd and nginx in front of php-fpm, whose script prints a line, for example with --shapes=get:16,get:64."`
	Backends int           `default:"3" help:"nginx processes that answer at once."`
	Bytes    int           `default:"5" help:"Size of a small answer's body."`
	Rounds   int           `default:"5" help:"Rounds of each proxy, in turn."`
	Round    time.Duration `default:"2s" help:"Time measured in a round, whole seconds."`
	Threads  int           `default:"2" help:"HAProxy's threads, nginx's workers and the GOMAXPROCS of pingd and Caddy."`

	php *thirdparty.PHP // nil without --php
}

// Validate refuses values that wrk or the proxies do not accept.
func (c *proxyCommand) Validate() error {
	var errs []error
	for _, name := range c.Only {
		if !slices.Contains(contenderNames(), name) {
			errs = append(errs, fmt.Errorf("--only=%s: unknown proxy\nhint: one or more of %s", name, strings.Join(contenderNames(), ",")))
		}
	}
	if c.PHP && (slices.Contains(c.Only, "haproxy") || slices.Contains(c.Only, "caddy")) {
		errs = append(errs, errors.New("--php is for pingd and nginx\nhint: --only=pingd,nginx"))
	}
	if c.Round < time.Second || c.Round%time.Second != 0 {
		errs = append(errs, fmt.Errorf("--round=%s: want whole seconds\nhint: --round=2s", c.Round))
	}
	if c.Rounds < 1 || c.Backends < 1 || c.Threads < 1 || c.Bytes < 1 || c.Bytes > 4000 {
		errs = append(errs, errors.New("--rounds, --backends, --threads and --bytes (to 4000) must be above 0"))
	}
	return errors.Join(errs...)
}

// Run starts backends and proxies, measures in turn and reports.
func (c *proxyCommand) Run(ctx context.Context, env *session) error {
	wrk, err := exec.LookPath("wrk")
	if err != nil {
		return &thirdparty.MissingError{Program: "wrk", Debian: "wrk"}
	}
	return env.WithLab(func(lab *procs.Lab) error {
		dir, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &proxyReport{Machine: m}
		proxies, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		for _, p := range proxies {
			report.Proxies = append(report.Proxies, p.Name())
		}
		for _, shape := range c.Shapes {
			m := &measureProxy{cmd: c, env: env, wrk: wrk, dir: dir, proxies: proxies, shape: shape}
			figures, err := m.run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", shape, err)
			}
			report.Figures = append(report.Figures, figures...)
		}
		return report.print(env)
	})
}

// measureProxy compares the proxies under one load.
type measureProxy struct {
	cmd     *proxyCommand
	env     *session
	wrk     string
	dir     string
	proxies []*thirdparty.Proxy
	shape   proxyShape
	rounds  [][]measuredRound // of each proxy
}

// measuredRound is the result of one round of one proxy.
type measuredRound struct {
	wrkResult
	cpu, user float64       // µs per request
	rss       float64       // MiB
	idle      float64       // KiB per idle client
	calm      time.Duration // p99 without slow clients
}

func (m *measureProxy) run(ctx context.Context) ([]proxyFigure, error) {
	m.rounds = make([][]measuredRound, len(m.proxies))
	special := map[string]func(context.Context, *thirdparty.Proxy) (*measuredRound, error){shapeIdle: m.idle, shapeSlow: m.slow}
	if one := special[m.shape.kind]; one != nil {
		for i, p := range m.proxies {
			round, err := one(ctx, p)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.Name(), err)
			}
			m.rounds[i] = []measuredRound{*round}
		}
		return m.figures(), nil
	}
	for _, p := range m.proxies { // warm: connections, pools, heaps
		if _, err := m.round(ctx, p, time.Second); err != nil {
			return nil, err
		}
	}
	for r := range m.cmd.Rounds {
		for i, p := range m.proxies {
			round, err := m.round(ctx, p, m.cmd.Round)
			if err != nil {
				return nil, fmt.Errorf("%s, round %d: %w", p.Name(), r+1, err)
			}
			m.env.Log.Info("round", "proxy", p.Name(), "shape", m.shape, "round", r+1, "req_s", int(round.rate), "cpu_us", round.cpu)
			m.rounds[i] = append(m.rounds[i], *round)
		}
	}
	return m.figures(), nil
}

func (m *measureProxy) round(ctx context.Context, p *thirdparty.Proxy, d time.Duration) (*measuredRound, error) {
	load, err := m.shape.load(m.dir, d)
	if err != nil {
		return nil, err
	}
	used := span{proxy: p}
	result, err := m.drive(ctx, p, load, &used)
	if err != nil {
		return nil, err
	}
	before, after := used.before, used.after
	perRequest := func(d time.Duration) float64 {
		return float64(d) / float64(time.Microsecond) / float64(max(1, result.requests))
	}
	return &measuredRound{
		wrkResult: result, cpu: perRequest(after.CPU() - before.CPU()), user: perRequest(after.User - before.User),
		rss: float64(after.RSS) / (1 << 20),
	}, nil
}

// span is what a proxy uses in the measured time.
type span struct {
	proxy         *thirdparty.Proxy
	before, after procs.Usage
}

func (s *span) begin() (err error) { s.before, err = s.proxy.Usage(); return err }
func (s *span) end() (err error)   { s.after, err = s.proxy.Usage(); return err }

// drive loads p and measures.
func (m *measureProxy) drive(ctx context.Context, p *thirdparty.Proxy, l wrkLoad, used *span) (r wrkResult, err error) {
	switch m.shape.kind {
	case shapeTLS, shapeH2, shapeJoin:
		program, err := exec.LookPath("h2load")
		if err != nil {
			return r, &thirdparty.MissingError{Program: "h2load", Debian: "nghttp2-client"}
		}
		if m.shape.kind != shapeJoin {
			return runH2load(ctx, program, p.Secure, l, used.begin, used.end)
		}
		joining, stop := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() {
			others := visitors{addr: p.Secure, clients: m.shape.clients, pause: time.Second}
			_, err := others.run(joining)
			ended <- err
		}()
		r, err = runH2load(ctx, program, p.Secure, l, used.begin, used.end)
		stop()
		return r, errors.Join(err, <-ended)
	case shapeShake, shapeAgain:
		limited, stop := context.WithTimeout(ctx, l.time)
		defer stop()
		if err := used.begin(); err != nil {
			return r, err
		}
		all := visitors{addr: p.Secure, clients: l.clients, resume: m.shape.kind == shapeAgain}
		r, err = all.run(limited)
	default:
		if err := used.begin(); err != nil {
			return r, err
		}
		r, err = runWrk(ctx, m.wrk, p.Addr, l)
	}
	return r, errors.Join(err, used.end())
}

// of returns one value of each round of the i-th proxy.
func (m *measureProxy) of(i int, f func(measuredRound) float64) []float64 {
	var values []float64
	for _, r := range m.rounds[i] {
		values = append(values, f(r))
	}
	return values
}

// ratio returns the median of the rounds' own ratios to another proxy, 0 if that
// was not measured.
func (m *measureProxy) ratio(i int, to string, f func(measuredRound) float64) float64 {
	at := slices.IndexFunc(m.proxies, func(p *thirdparty.Proxy) bool { return p.Name() == to })
	if at < 0 {
		return 0
	}
	return loadgen.Ratio(m.of(i, f), m.of(at, f))
}
