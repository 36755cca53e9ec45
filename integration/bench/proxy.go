//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// proxyCommand compares proxies that serve the same backends.
type proxyCommand struct {
	Only     []string      `placeholder:"PROXY" help:"Measure only these proxies: pingd, pingd-log, pingd-full (log, rate limit, cookie and routes), pingd-goroutines, haproxy, nginx, caddy."`
	Shapes   []proxyShape  `default:"idle:10000,get:1,get:8,get:64,get:512,large:64,post:64,new:64,tls:64,h2:64,shake:8,again:8,join:50,slow:5000" placeholder:"KIND:CLIENTS,..." help:"Loads to measure: get (small responses), large (64 KiB responses), post (15 KiB uploads), new (a new connection per request), tls (small responses over TLS), h2 (the same over HTTP/2), shake (a full TLS handshake per request), again (a resumed TLS session per request), join (64 TLS clients while CLIENTS new ones connect each second), idle (memory of idle connections), slow (64 fast clients while CLIENTS slow ones are connected)."`
	Beside   string        `placeholder:"PATH" help:"Also measure this pingd binary, such as the last release."`
	PHP      bool          `help:"Compare pingd and nginx in front of php-fpm, whose script prints a line, for example with --shapes=get:16,get:64."`
	Backends int           `default:"3" help:"Number of backends (nginx serving a static response)."`
	Bytes    int           `default:"5" help:"Body size of a small response."`
	Rounds   int           `default:"5" help:"Number of rounds for each proxy."`
	Round    time.Duration `default:"2s" help:"Duration of a round, in whole seconds."`
	Threads  int           `default:"2" help:"HAProxy's threads, nginx's workers and the GOMAXPROCS of pingd and Caddy."`

	php *thirdparty.PHP // nil without --php
}

// Validate rejects values that wrk or the proxies do not accept.
func (c *proxyCommand) Validate() error {
	errs := []error{checkNames("only", c.Only, contenderNames(), "proxy")}
	if c.PHP && (slices.Contains(c.Only, "haproxy") || slices.Contains(c.Only, "caddy")) {
		errs = append(errs, errors.New("--php works only with pingd and nginx\nhint: --only=pingd,nginx"))
	}
	if c.Round < time.Second || c.Round%time.Second != 0 {
		errs = append(errs, fmt.Errorf("--round=%s: want whole seconds\nhint: --round=2s", c.Round))
	}
	if c.Rounds < 1 || c.Backends < 1 || c.Threads < 1 || c.Bytes < 1 || c.Bytes > 4000 {
		errs = append(errs, errors.New("--rounds, --backends, --threads and --bytes (at most 4000) must be positive"))
	}
	return errors.Join(errs...)
}

// Run starts the backends and proxies, measures each shape, and prints the report.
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
			comparison := &proxyComparison{cmd: c, env: env, wrk: wrk, dir: dir, proxies: proxies, shape: shape}
			results, err := comparison.run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", shape, err)
			}
			report.Results = append(report.Results, results...)
		}
		return report.print(env)
	})
}

// proxyComparison compares the proxies under one load.
type proxyComparison struct {
	cmd     *proxyCommand
	env     *session
	wrk     string
	dir     string
	proxies []*thirdparty.Proxy
	shape   proxyShape
	rounds  [][]proxyRound // indexed like proxies
}

// proxyRound is the result of one round of one proxy.
type proxyRound struct {
	wrkResult
	cpu, user     float64       // µs per request
	rss           float64       // MiB
	perIdleClient float64       // KiB per idle client
	baselineP99   time.Duration // p99 without slow clients
}

// run measures all proxies under the shape and returns one result for each. Shapes with idle or
// slow clients take a single round. Other shapes take a warm-up and then alternate between the
// proxies.
func (m *proxyComparison) run(ctx context.Context) ([]proxyResult, error) {
	m.rounds = make([][]proxyRound, len(m.proxies))
	singleRound := map[string]func(context.Context, *thirdparty.Proxy) (*proxyRound, error){shapeIdle: m.measureIdleClients, shapeSlow: m.measureSlowClients}
	if measure := singleRound[m.shape.kind]; measure != nil {
		for i, p := range m.proxies {
			round, err := measure(ctx, p)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.Name(), err)
			}
			m.rounds[i] = []proxyRound{*round}
		}
		return m.results(), nil
	}
	for _, p := range m.proxies { // warm up connections, pools and heaps
		if _, err := m.measureRound(ctx, p, time.Second); err != nil {
			return nil, err
		}
	}
	for r := range m.cmd.Rounds {
		for i, p := range m.proxies {
			round, err := m.measureRound(ctx, p, m.cmd.Round)
			if err != nil {
				return nil, fmt.Errorf("%s, round %d: %w", p.Name(), r+1, err)
			}
			m.env.Log.Info("round", "proxy", p.Name(), "shape", m.shape, "round", r+1, "req_s", int(round.rate), "cpu_us", round.cpu)
			m.rounds[i] = append(m.rounds[i], *round)
		}
	}
	return m.results(), nil
}

// measureRound loads p for d and returns its latencies and its CPU time per request.
func (m *proxyComparison) measureRound(ctx context.Context, p *thirdparty.Proxy, d time.Duration) (*proxyRound, error) {
	load, err := m.shape.load(m.dir, d)
	if err != nil {
		return nil, err
	}
	usage := usageSpan{proxy: p}
	result, err := m.generateLoad(ctx, p, load, &usage)
	if err != nil {
		return nil, err
	}
	before, after := usage.before, usage.after
	perRequest := func(d time.Duration) float64 {
		return float64(d) / float64(time.Microsecond) / float64(max(1, result.requests))
	}
	return &proxyRound{
		wrkResult: result, cpu: perRequest(after.CPU() - before.CPU()), user: perRequest(after.User - before.User),
		rss: float64(after.RSS) / (1 << 20),
	}, nil
}

// usageSpan holds a proxy's resource use at the start and the end of the measured time.
type usageSpan struct {
	proxy         *thirdparty.Proxy
	before, after procs.Usage
}

func (s *usageSpan) begin() (err error) { s.before, err = s.proxy.Usage(); return err }
func (s *usageSpan) end() (err error)   { s.after, err = s.proxy.Usage(); return err }

// generateLoad runs the load generator that suits the shape against p, and takes the two readings
// of usage.
func (m *proxyComparison) generateLoad(ctx context.Context, p *thirdparty.Proxy, load wrkLoad, usage *usageSpan) (result wrkResult, err error) {
	switch m.shape.kind {
	case shapeTLS, shapeH2, shapeJoin:
		program, err := exec.LookPath("h2load")
		if err != nil {
			return result, &thirdparty.MissingError{Program: "h2load", Debian: "nghttp2-client"}
		}
		if m.shape.kind != shapeJoin {
			return runH2load(ctx, program, p.Secure, load, usage.begin, usage.end)
		}
		// In the join shape, new clients perform handshakes in the background while h2load
		// measures.
		joining, stop := context.WithCancel(ctx)
		done := make(chan error, 1)
		go func() {
			background := handshakeLoad{addr: p.Secure, clients: m.shape.clients, pause: time.Second}
			_, err := background.run(joining)
			done <- err
		}()
		result, err = runH2load(ctx, program, p.Secure, load, usage.begin, usage.end)
		stop()
		return result, errors.Join(err, <-done)
	case shapeHandshake, shapeResume:
		limited, stop := context.WithTimeout(ctx, load.duration)
		defer stop()
		if err := usage.begin(); err != nil {
			return result, err
		}
		clients := handshakeLoad{addr: p.Secure, clients: load.clients, resume: m.shape.kind == shapeResume}
		result, err = clients.run(limited)
	default:
		if err := usage.begin(); err != nil {
			return result, err
		}
		result, err = runWrk(ctx, m.wrk, p.Addr, load)
	}
	return result, errors.Join(err, usage.end())
}

// roundValues returns the value that f selects from each round of proxy i.
func (m *proxyComparison) roundValues(i int, f func(proxyRound) float64) []float64 {
	var values []float64
	for _, r := range m.rounds[i] {
		values = append(values, f(r))
	}
	return values
}

// ratio returns the median of the per-round ratios of proxy i to the named proxy, or 0 if the named
// proxy was not measured.
func (m *proxyComparison) ratio(i int, to string, f func(proxyRound) float64) float64 {
	at := slices.IndexFunc(m.proxies, func(p *thirdparty.Proxy) bool { return p.Name() == to })
	if at < 0 {
		return 0
	}
	return loadgen.Ratio(m.roundValues(i, f), m.roundValues(at, f))
}
