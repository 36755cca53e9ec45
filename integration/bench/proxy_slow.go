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

// quickClients is the number of clients that are measured beside the slow ones.
const quickClients = 64

// slow measures quick clients, first alone and then beside clients that never
// finish their heads.
func (m *measureProxy) slow(ctx context.Context, p *thirdparty.Proxy) (*measuredRound, error) {
	program, err := exec.LookPath("slowhttptest")
	if err != nil {
		return nil, &thirdparty.MissingError{Program: "slowhttptest", Debian: "slowhttptest"}
	}
	quick := *m
	quick.shape = proxyShape{kind: shapeGet, clients: quickClients}
	if _, err := quick.round(ctx, p, time.Second); err != nil {
		return nil, err
	}
	calm, err := quick.round(ctx, p, m.cmd.Round)
	if err != nil {
		return nil, err
	}
	n := strconv.Itoa(m.shape.clients)
	attacked, stop := context.WithCancel(ctx)
	defer stop()
	attack := exec.CommandContext(attacked, program, "-H", "-c", n, "-r", n, "-i", "2", "-x", "10", "-l", "60", "-v", "0", "-u", "http://"+p.Addr+"/")
	if err := attack.Start(); err != nil {
		return nil, fmt.Errorf("run slowhttptest: %w", err)
	}
	defer func() { stop(); _ = attack.Wait() }() // killed
	select {
	case <-time.After(3 * time.Second): // until most are connected
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	round, err := quick.round(ctx, p, m.cmd.Round)
	if err != nil {
		return nil, err
	}
	round.calm = calm.p99
	return round, nil
}

// slowRow adds one proxy's figures under slow clients.
func slowRow(t *table, f proxyFigure) {
	t.Add(f.Shape, f.Proxy, formatMillis(f.P99Calm), formatMillis(f.P99), fmt.Sprintf("%.2f", f.P99ToCalm), formatCount(f.Failed))
}

func calmMillis(r measuredRound) float64 { return loadgen.Millis(r.calm) }
