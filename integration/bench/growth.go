//go:build e2e

package main

import (
	"compress/gzip"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// growthCommand measures what pingd costs at ten and a hundred times the usual size.
type growthCommand struct {
	Of       []string      `default:"servers,certificates,nodes" enum:"servers,certificates,nodes" help:"What grows."`
	Size     []int         `placeholder:"N" help:"Measure only these of its sizes."`
	For      time.Duration `default:"10s" help:"How long an idle process is measured."`
	Requests int           `default:"30000" help:"How many requests are sent to each number of servers."`
}

// grown is a measurement of one size. Zero values were not measured.
type grown struct {
	Of      string  `json:"of"`
	Size    int     `json:"size"`
	Request float64 `json:"cpu_us_per_request"`
	Idle    float64 `json:"idle_percent_of_a_core"`
	RSS     float64 `json:"rss_mib"`
	Page    int     `json:"page_begins_with_bytes"` // compressed
}

// Run measures one size after the other.
func (c *growthCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		binary, err := env.Binary(ctx, lab)
		if err != nil {
			return err
		}
		var all []grown
		for _, kind := range []struct {
			of      string
			sizes   []int
			measure func(context.Context, *growthRun, *grown) error
		}{
			{"servers", []int{10, 100, 1000}, c.servers},
			{"certificates", []int{100, 1000, 10_000}, c.certificates},
			{"nodes", []int{3, 30, 100}, c.nodes},
		} {
			if !slices.Contains(c.Of, kind.of) {
				continue
			}
			for _, n := range kind.sizes {
				if len(c.Size) > 0 && !slices.Contains(c.Size, n) {
					continue
				}
				env.Log.Info("measuring", "of", kind.of, "size", n)
				g := grown{Of: kind.of, Size: n}
				r := &growthRun{lab: lab, binary: binary}
				err := kind.measure(ctx, r, &g)
				if r.close(); err != nil {
					return fmt.Errorf("%d %s: %w", n, kind.of, err)
				}
				all = append(all, g)
			}
		}
		if env.JSON {
			return writeJSON(env.Stdout, all)
		}
		fmt.Fprintln(env.Stdout, m)
		t := &table{Head: []string{"", "CPU a request us", "idle % of a core", "RSS MiB", "page KiB"}}
		for _, g := range all {
			t.Add(fmt.Sprintf("%s %s", formatCount(g.Size), g.Of), dashIfZero(g.Request), dashIfZero(g.Idle), dashIfZero(g.RSS), dashIfZero(float64(g.Page)/1024))
		}
		return t.Write(env.Stdout)
	})
}

func dashIfZero(v float64) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", v)
}

// growthRun has the processes and listeners of one size.
type growthRun struct {
	lab    *procs.Lab
	binary string
	ends   []func()
}

func (r *growthRun) close() {
	for _, end := range r.ends {
		end()
	}
}

// start starts a pingd and returns it with its admin address.
func (r *growthRun) start(ctx context.Context, name string, args ...string) (*procs.Process, string, error) {
	admin, err := r.lab.Addr()
	if err != nil {
		return nil, "", err
	}
	dir, err := r.lab.Dir(name)
	if err != nil {
		return nil, "", err
	}
	p, err := r.lab.Start(ctx, procs.Spec{Name: name, Path: r.binary, Args: append(args, "--name="+name, "--data="+dir, "--admin-addr="+admin)})
	if err != nil {
		return nil, "", err
	}
	r.ends = append(r.ends, func() { _ = p.Kill() })
	return p, admin, p.WaitReady(ctx, procs.RespondsOK("http://"+admin+"/healthz"))
}

// listeners serves h on n addresses of this machine.
func (r *growthRun) listeners(n int, h http.Handler) (addrs []string, err error) {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	r.ends = append(r.ends, func() { _ = srv.Close() })
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("%w\nhint: ulimit -n", err)
		}
		go func() { _ = srv.Serve(ln) }() // ends with srv
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs, nil
}

// idle measures a process that is left alone.
func (c *growthCommand) idle(ctx context.Context, p *procs.Process, g *grown) error {
	wait := func(d time.Duration) { // a signal ends the benchmark with the next step
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	wait(3 * time.Second) // the start is over
	before, err := p.CPUTime()
	if err != nil {
		return err
	}
	began := time.Now()
	wait(c.For)
	after, err := p.CPUTime()
	if err != nil {
		return err
	}
	g.Idle = 100 * (after - before).Seconds() / time.Since(began).Seconds()
	u, err := p.Usage()
	g.RSS = float64(u.RSS) / (1 << 20)
	return errors.Join(err, ctx.Err())
}

// proxy starts a proxy with n servers and sends it requests, each of which takes perRequest
// microseconds of a processor.
func (c *growthCommand) proxy(ctx context.Context, r *growthRun, n int, args ...string) (p *procs.Process, admin string, perRequest float64, err error) {
	addrs, err := r.listeners(n, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
	if err != nil {
		return nil, "", 0, err
	}
	address, err := r.lab.Addr()
	if err != nil {
		return nil, "", 0, err
	}
	args = append(args, "--access-log=off", "--proxy-addr="+address, "--proxy-maxconn=1000") // so that descriptors for kept connections remain
	for _, a := range addrs {
		args = append(args, "--backend="+a)
	}
	if p, admin, err = r.start(ctx, fmt.Sprintf("proxy-%d-%d", n, len(r.ends)), args...); err != nil {
		return nil, "", 0, err
	}
	if err := c.visit(address, 4*n); err != nil { // a connection to each server
		return nil, "", 0, err
	}
	before, err := p.CPUTime()
	if err != nil {
		return nil, "", 0, err
	}
	if err := c.visit(address, c.Requests); err != nil {
		return nil, "", 0, err
	}
	after, err := p.CPUTime()
	return p, admin, float64((after - before).Microseconds()) / float64(c.Requests), err
}

// visit sends n requests, 16 at the same time.
func (c *growthCommand) visit(address string, n int) error {
	const clients = 16
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	errs := make([]error, clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			for range n / clients {
				resp, err := client.Get("http://" + address + "/")
				if err != nil {
					errs[i] = err
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (c *growthCommand) servers(ctx context.Context, r *growthRun, g *grown) error {
	// Without health checks, which are part of what an idle process does.
	p, _, perRequest, err := c.proxy(ctx, r, g.Size, "--role=proxy", "--check-interval=1h")
	if err != nil {
		return err
	}
	g.Request = perRequest
	_ = p.Kill()
	p, admin, _, err := c.proxy(ctx, r, g.Size, "--role=proxy,monitor")
	if err != nil {
		return err
	}
	if err := c.idle(ctx, p, g); err != nil {
		return err
	}
	g.Page, err = pageBegins(ctx, admin)
	return err
}

// pageBegins returns how many bytes the page gets before it can draw.
func pageBegins(ctx context.Context, admin string) (int, error) {
	query := "?range=300&fill=requests.*,latency.*,backend.*.requests,raft.*,cpu.*,mem.*,net.*,disk.*"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+"/api/v1/stream"+query, nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Accept-Encoding", "gzip")
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	got := &counted{Reader: resp.Body}
	text := io.Reader(got)
	if resp.Header.Get("Content-Encoding") == "gzip" {
		if text, err = gzip.NewReader(got); err != nil {
			return 0, err
		}
	}
	last := ""
	for buf := make([]byte, 64<<10); !strings.Contains(last, "\n\n"); {
		n, err := text.Read(buf)
		if err != nil {
			return 0, err
		}
		last = last[max(0, len(last)-1):] + string(buf[:n])
	}
	return got.n, nil
}

// counted counts the bytes that are read.
type counted struct {
	io.Reader
	n int
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += n
	return n, err
}

func (c *growthCommand) certificates(ctx context.Context, r *growthRun, g *grown) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	t := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"bench.example"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	dir, err := r.lab.Dir(fmt.Sprintf("certificates-%d", g.Size))
	if err != nil {
		return err
	}
	for i := range g.Size {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.pem", i)), text, 0o600); err != nil {
			return err
		}
	}
	p, _, err := r.start(ctx, fmt.Sprintf("tls-%d", g.Size), "--role=proxy", "--backend=127.0.0.1:1", "--proxy-addr=:0", "--proxy-tls-addr=:0", "--proxy-cert="+dir)
	if err != nil {
		return err
	}
	return c.idle(ctx, p, g)
}

// nodes measures a monitor that watches other nodes, each of which has a proxy with all of them as servers.
func (c *growthCommand) nodes(ctx context.Context, r *growthRun, g *grown) error {
	_, peer, _, err := c.proxy(ctx, r, g.Size, "--role=proxy")
	if err != nil {
		return err
	}
	answers := map[string][]byte{}
	for _, path := range []string{"/status", "/status?brief=1"} {
		resp, err := http.Get("http://" + peer + path)
		if err != nil {
			return err
		}
		if answers[path], err = io.ReadAll(resp.Body); err != nil {
			return err
		}
		_ = resp.Body.Close()
	}
	others, err := r.listeners(g.Size-1, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { _, _ = w.Write(answers[req.URL.String()]) }))
	if err != nil {
		return err
	}
	redis, err := r.lab.Addr()
	if err != nil {
		return err
	}
	p, _, err := r.start(ctx, fmt.Sprintf("monitor-%d", g.Size), "--role=store,monitor", "--redis-addr="+redis, "--raft-addr=:0", "--sentinel-addr=:0")
	if err != nil {
		return err
	}
	if err := p.WaitReady(ctx, procs.Listens(redis)); err != nil {
		return err
	}
	for i, admin := range others {
		name := fmt.Sprintf("h%03d", i)
		text, err := json.Marshal(map[string]any{"name": name, "roles": []string{"proxy", "monitor"}, "admin": admin})
		if err != nil {
			return err
		}
		if _, err := respclient.Ask(ctx, redis, "SET", "/pingd/nodes/"+name, string(text)); err != nil {
			return err
		}
	}
	return c.idle(ctx, p, g)
}
