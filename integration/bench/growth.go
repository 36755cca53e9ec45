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

// growthCommand measures pingd's resource use at ten and a hundred times the usual scale.
type growthCommand struct {
	Of       []string      `default:"servers,certificates,nodes" enum:"servers,certificates,nodes" help:"What to scale up."`
	Size     []int         `placeholder:"N" help:"Measure only these sizes."`
	For      time.Duration `default:"10s" help:"How long an idle process is measured."`
	Requests int           `default:"30000" help:"Number of requests for each number of backends."`
}

// growthResult is the measurement at one size. A zero value means that it was not measured.
type growthResult struct {
	Of         string  `json:"of"` // what is scaled up: servers (backends), certificates or nodes
	Size       int     `json:"size"`
	RequestCPU float64 `json:"cpu_us_per_request"`
	IdleCPU    float64 `json:"idle_percent_of_a_core"`
	RSS        float64 `json:"rss_mib"`
	// compressed bytes that the monitoring page needs before it can render
	PageBytes int `json:"page_begins_with_bytes"`
}

// Run measures each size and prints the report.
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
		var results []growthResult
		for _, kind := range []struct {
			of      string
			sizes   []int
			measure func(context.Context, *growthRun, *growthResult) error
		}{
			{"servers", []int{10, 100, 1000}, c.measureBackends},
			{"certificates", []int{100, 1000, 10_000}, c.measureCertificates},
			{"nodes", []int{3, 30, 100}, c.measureNodes},
		} {
			if !slices.Contains(c.Of, kind.of) {
				continue
			}
			for _, n := range kind.sizes {
				if len(c.Size) > 0 && !slices.Contains(c.Size, n) {
					continue
				}
				env.Log.Info("measuring", "of", kind.of, "size", n)
				result := growthResult{Of: kind.of, Size: n}
				r := &growthRun{lab: lab, binary: binary}
				err := kind.measure(ctx, r, &result)
				r.close()
				if err != nil {
					return fmt.Errorf("%d %s: %w", n, kind.of, err)
				}
				results = append(results, result)
			}
		}
		if env.JSON {
			return writeJSON(env.Stdout, results)
		}
		fmt.Fprintln(env.Stdout, m)
		t := &table{Header: []string{"", "CPU us/request", "idle % of a core", "RSS MiB", "page KiB"}}
		for _, g := range results {
			t.Add(fmt.Sprintf("%s %s", formatCount(g.Size), g.Of), dashIfZero(g.RequestCPU), dashIfZero(g.IdleCPU), dashIfZero(g.RSS), dashIfZero(float64(g.PageBytes)/1024))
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

// growthRun owns the processes and listeners of one measurement.
type growthRun struct {
	lab      *procs.Lab
	binary   string
	cleanups []func()
}

func (r *growthRun) close() {
	for _, cleanup := range r.cleanups {
		cleanup()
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
	r.cleanups = append(r.cleanups, func() { _ = p.Kill() })
	return p, admin, p.WaitReady(ctx, procs.RespondsOK("http://"+admin+"/healthz"))
}

// startListeners serves h on n loopback addresses and returns the addresses.
func (r *growthRun) startListeners(n int, h http.Handler) (addrs []string, err error) {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	r.cleanups = append(r.cleanups, func() { _ = srv.Close() })
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("%w\nhint: ulimit -n", err)
		}
		go func() { _ = srv.Serve(ln) }() // returns when srv is closed
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs, nil
}

// measureIdle records the CPU and memory use of an idle process in result.
func (c *growthCommand) measureIdle(ctx context.Context, p *procs.Process, result *growthResult) error {
	wait := func(d time.Duration) { // cancellation is reported at the end of the function
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	wait(3 * time.Second) // let the process finish starting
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
	result.IdleCPU = 100 * (after - before).Seconds() / time.Since(began).Seconds()
	u, err := p.Usage()
	result.RSS = float64(u.RSS) / (1 << 20)
	return errors.Join(err, ctx.Err())
}

// startAndLoadProxy starts a proxy with n backends and sends requests through it. perRequest is the
// proxy's CPU time per request in microseconds.
func (c *growthCommand) startAndLoadProxy(ctx context.Context, r *growthRun, n int, args ...string) (p *procs.Process, admin string, perRequest float64, err error) {
	addrs, err := r.startListeners(n, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
	if err != nil {
		return nil, "", 0, err
	}
	address, err := r.lab.Addr()
	if err != nil {
		return nil, "", 0, err
	}
	// The connection limit leaves file descriptors for idle backend connections.
	args = append(args, "--access-log=off", "--proxy-addr="+address, "--proxy-maxconn=1000")
	for _, a := range addrs {
		args = append(args, "--backend="+a)
	}
	if p, admin, err = r.start(ctx, fmt.Sprintf("proxy-%d-%d", n, len(r.cleanups)), args...); err != nil {
		return nil, "", 0, err
	}
	if err := c.sendRequests(address, 4*n); err != nil { // warm-up: opens a connection to each backend
		return nil, "", 0, err
	}
	before, err := p.CPUTime()
	if err != nil {
		return nil, "", 0, err
	}
	if err := c.sendRequests(address, c.Requests); err != nil {
		return nil, "", 0, err
	}
	after, err := p.CPUTime()
	return p, admin, float64((after - before).Microseconds()) / float64(c.Requests), err
}

// sendRequests sends n requests from 16 concurrent clients.
func (c *growthCommand) sendRequests(address string, n int) error {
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

// measureBackends measures a proxy with many backends.
func (c *growthCommand) measureBackends(ctx context.Context, r *growthRun, result *growthResult) error {
	// Measure requests without health checks, whose cost is part of the idle measurement.
	p, _, perRequest, err := c.startAndLoadProxy(ctx, r, result.Size, "--role=proxy", "--check-interval=1h")
	if err != nil {
		return err
	}
	result.RequestCPU = perRequest
	_ = p.Kill()
	p, admin, _, err := c.startAndLoadProxy(ctx, r, result.Size, "--role=proxy,monitor")
	if err != nil {
		return err
	}
	if err := c.measureIdle(ctx, p, result); err != nil {
		return err
	}
	result.PageBytes, err = initialPageBytes(ctx, admin)
	return err
}

// initialPageBytes returns how many bytes the monitoring page must receive before it can render,
// which is the compressed size of the first event in its stream.
func initialPageBytes(ctx context.Context, admin string) (int, error) {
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
	onWire := &countingReader{Reader: resp.Body}
	text := io.Reader(onWire)
	if resp.Header.Get("Content-Encoding") == "gzip" {
		if text, err = gzip.NewReader(onWire); err != nil {
			return 0, err
		}
	}
	// An empty line ends the event. One byte of the previous read is kept, in case the two newlines
	// arrive separately.
	tail := ""
	for buf := make([]byte, 64<<10); !strings.Contains(tail, "\n\n"); {
		n, err := text.Read(buf)
		if err != nil {
			return 0, err
		}
		tail = tail[max(0, len(tail)-1):] + string(buf[:n])
	}
	return onWire.n, nil
}

// countingReader counts the bytes that are read.
type countingReader struct {
	io.Reader
	n int
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += n
	return n, err
}

// measureCertificates measures an idle proxy with many certificates.
func (c *growthCommand) measureCertificates(ctx context.Context, r *growthRun, result *growthResult) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"bench.example"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	dir, err := r.lab.Dir(fmt.Sprintf("certificates-%d", result.Size))
	if err != nil {
		return err
	}
	for i := range result.Size {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.pem", i)), text, 0o600); err != nil {
			return err
		}
	}
	p, _, err := r.start(ctx, fmt.Sprintf("tls-%d", result.Size), "--role=proxy", "--backend=127.0.0.1:1", "--proxy-addr=:0", "--proxy-tls-addr=:0", "--proxy-cert="+dir)
	if err != nil {
		return err
	}
	return c.measureIdle(ctx, p, result)
}

// measureNodes measures a monitor that watches many nodes. The nodes are simulated: each replays
// the status of a real proxy that has one backend per node.
func (c *growthCommand) measureNodes(ctx context.Context, r *growthRun, result *growthResult) error {
	_, peer, _, err := c.startAndLoadProxy(ctx, r, result.Size, "--role=proxy")
	if err != nil {
		return err
	}
	responses := map[string][]byte{}
	for _, path := range []string{"/status", "/status?brief=1"} {
		resp, err := http.Get("http://" + peer + path)
		if err != nil {
			return err
		}
		if responses[path], err = io.ReadAll(resp.Body); err != nil {
			return err
		}
		_ = resp.Body.Close()
	}
	others, err := r.startListeners(result.Size-1, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { _, _ = w.Write(responses[req.URL.String()]) }))
	if err != nil {
		return err
	}
	redis, err := r.lab.Addr()
	if err != nil {
		return err
	}
	p, _, err := r.start(ctx, fmt.Sprintf("monitor-%d", result.Size), "--role=store,monitor", "--redis-addr="+redis, "--raft-addr=:0", "--sentinel-addr=:0")
	if err != nil {
		return err
	}
	if err := p.WaitReady(ctx, procs.Listens(redis)); err != nil {
		return err
	}
	// A monitor finds nodes through their registrations in the store.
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
	return c.measureIdle(ctx, p, result)
}
