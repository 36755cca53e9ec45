//go:build e2e

package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"
)

// commandLine holds the flags and subcommands of bench.
type commandLine struct {
	Flags

	Load     loadCommand     `cmd:"" help:"Make HTTP visits; report acked, lost, duplicates, errors and the longest gap. Exit status 1 if a visit was lost."`
	Store    storeCommand    `cmd:"" help:"Compare writes per second: pingd, etcd, Redis with WAIT, Redis alone."`
	Idle     idleCommand     `cmd:"" help:"Compare the CPU and context switches of systems that nobody uses: pingd, etcd, Redis."`
	Commands commandsCommand `cmd:"" help:"Compare operations per second and CPU per operation of each group of commands: pingd, Redis."`
	Memory   memoryCommand   `cmd:"" help:"Compare how many bytes a key of each type takes: pingd, Redis."`
	Commit   commitCommand   `cmd:"" help:"Count what a write costs in the same systems: syncs and bytes on each node's disk."`
	Failover failoverCommand `cmd:"" help:"Kill, terminate and pause the leader; compare the gap with Redis Sentinel."`
	Starved  starvedCommand  `cmd:"" help:"Kill and pause the leader of pingd; then count needless elections beside busy loops: pingd, etcd."`
	Clients  clientsCommand  `cmd:"" help:"Compare what client libraries see of a fail-over: increments acknowledged and missing, gaps; pingd, Redis Sentinel. Exit status 1 if pingd lost one."`
	VIP      vipCommand      `cmd:"" name:"vip" help:"Compare how an address moves between machines: silence, and two holders; pingd, keepalived. Exit status 1 if two machines had pingd's."`
	Direct   directCommand   `cmd:"" help:"Compare the balancer's CPU per GB and per connection: direct return, proxying."`
	Tutorial tutorialCommand `cmd:"" help:"Compare whole stacks: pingd and HAProxy, gunicorn, Redis, Sentinel, etcd; speed, memory, start, faults."`
	Soak     soakCommand     `cmd:"" help:"A cluster under load and one fault after the other, for a long time: does anything grow? Exit status 1 if so, or if a visit was lost."`
	Path     pathCommand     `cmd:"" help:"Compare visits per second through proxy, counter and stores with HAProxy before an nginx that answers a constant."`
	Proxy    proxyCommand    `cmd:"" help:"Compare CPU per request, latency and memory: pingd, HAProxy, nginx, Caddy."`

	Growth  growthCommand  `cmd:"" help:"Measure pingd with ten and a hundred times the usual number of servers, certificates and nodes."`
	Monitor monitorCommand `cmd:"" help:"Compare what watching this machine costs: pingd, netdata, node_exporter."`

	Conformance conformanceCommand `cmd:"" help:"Check the same proxies against the demands of RFC 9110 and 9112."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run returns the exit status: 0, 1 failed, 2 usage.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var line commandLine
	code := -1
	parser, err := kong.New(&line, kong.Name("bench"),
		kong.Description("Measures pingd, and the systems that it is compared with, as real processes on this machine."),
		kong.Writers(stdout, stderr), kong.Exit(func(c int) { code = c }), kong.UsageOnError(),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}))
	if err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return 2
	}
	selected, err := parser.Parse(args)
	if code >= 0 { // --help printed
		return code
	}
	if err != nil {
		fmt.Fprintf(stderr, "bench: %v\nhint: go run ./integration/bench --help\n", err)
		return 2
	}
	env := &session{
		Flags: line.Flags, Stdout: stdout,
		Log: slog.New(slog.NewTextHandler(stderr, nil)),
	}
	selected.BindTo(ctx, (*context.Context)(nil))
	if err := selected.Run(env); err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return 1
	}
	return 0
}
