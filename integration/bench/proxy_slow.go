//go:build e2e

package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/thirdparty"
)

// fastClients is the number of measured clients in the shapes that also have background clients.
const fastClients = 64

// measureSlowClients measures fast clients, first alone and then while slow clients are connected
// that never finish their request headers.
func (m *proxyComparison) measureSlowClients(ctx context.Context, p *thirdparty.Proxy) (*proxyRound, error) {
	program, err := exec.LookPath("slowhttptest")
	if err != nil {
		return nil, &thirdparty.MissingError{Program: "slowhttptest", Debian: "slowhttptest"}
	}
	fast := *m
	fast.shape = proxyShape{kind: shapeGet, clients: fastClients}
	// Warm up.
	if _, err := fast.measureRound(ctx, p, time.Second); err != nil {
		return nil, err
	}
	baseline, err := fast.measureRound(ctx, p, m.cmd.Round)
	if err != nil {
		return nil, err
	}
	n := strconv.Itoa(m.shape.clients)
	slowCtx, stop := context.WithCancel(ctx)
	defer stop()
	// Send slow headers (-H) on n connections (-c) that are opened within a second (-r). Each
	// connection adds up to 10 bytes (-x) every 2 seconds (-i), for at most 60 seconds (-l).
	slowClients := exec.CommandContext(slowCtx, program, "-H", "-c", n, "-r", n, "-i", "2", "-x", "10", "-l", "60", "-v", "0", "-u", "http://"+p.Addr+"/")
	if err := slowClients.Start(); err != nil {
		return nil, fmt.Errorf("run slowhttptest: %w", err)
	}
	defer func() { stop(); _ = slowClients.Wait() }() // Wait reports the kill as an error
	select {
	case <-time.After(3 * time.Second): // until most are connected
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	round, err := fast.measureRound(ctx, p, m.cmd.Round)
	if err != nil {
		return nil, err
	}
	round.baselineP99 = baseline.p99
	return round, nil
}

// addSlowRow adds one proxy's result with slow clients to the table.
func addSlowRow(t *table, f proxyResult) {
	t.Add(f.Shape, f.Proxy, formatMillis(f.BaselineP99), formatMillis(f.P99), fmt.Sprintf("%.2f", f.P99ToBaseline), formatCount(f.Failed))
}

func baselineMillis(r proxyRound) float64 { return loadgen.Millis(r.baselineP99) }
