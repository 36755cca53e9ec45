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

	Load     loadCommand     `cmd:"" help:"Send HTTP visits and report acknowledged, lost and duplicate visits, errors and the longest gap. Exits with status 1 if a visit was lost."`
	Store    storeCommand    `cmd:"" help:"Compare writes per second: pingd, etcd, Redis with WAIT, Redis alone."`
	Etcd     etcdCommand     `cmd:"" help:"Compare puts, gets, watch latency and memory through etcd's API: pingd, etcd."`
	Idle     idleCommand     `cmd:"" help:"Compare the CPU and context switches of idle systems: pingd, etcd, Redis."`
	Commands commandsCommand `cmd:"" help:"Compare operations per second and CPU per operation for each group of commands: pingd, Redis."`
	Memory   memoryCommand   `cmd:"" help:"Compare the memory per key for each data type: pingd, Redis."`
	Commit   commitCommand   `cmd:"" help:"Compare disk syncs and bytes per write on each node: pingd, etcd, Redis."`
	Failover failoverCommand `cmd:"" help:"Kill, terminate and pause the leader, and compare the pause in writes with Redis Sentinel."`
	Starved  starvedCommand  `cmd:"" help:"Kill and pause pingd's leader, then count spurious elections while busy loops overload the CPU: pingd, etcd."`
	Clients  clientsCommand  `cmd:"" help:"Compare lost increments and gaps that client libraries see in a failover: pingd, Redis Sentinel. Exits with status 1 if pingd lost an increment."`
	VIP      vipCommand      `cmd:"" name:"vip" help:"Compare the failover of a virtual address: pingd, keepalived. Exits with status 1 if two pingd machines held the address at once."`
	Direct   directCommand   `cmd:"" help:"Compare the balancer's CPU per GB and per connection: direct return, proxying."`
	Tutorial tutorialCommand `cmd:"" help:"Compare pingd with a stack of HAProxy, gunicorn, Redis, Sentinel and etcd: throughput, memory, startup time and faults."`
	Soak     soakCommand     `cmd:"" help:"Run a cluster under load and repeated faults for a long time. Exits with status 1 if its resource use grows or a visit is lost."`
	Path     pathCommand     `cmd:"" help:"Compare visits per second through proxy, counter and stores with HAProxy in front of an nginx that serves a static response."`
	Proxy    proxyCommand    `cmd:"" help:"Compare CPU per request, latency and memory: pingd, HAProxy, nginx, Caddy."`

	Growth  growthCommand  `cmd:"" help:"Measure pingd with ten and a hundred times the usual number of backends, certificates and nodes."`
	Monitor monitorCommand `cmd:"" help:"Compare the cost of monitoring this machine: pingd, netdata, node_exporter."`

	Conformance conformanceCommand `cmd:"" help:"Check pingd, HAProxy, nginx and Caddy against the requirements of RFC 9110 and 9112."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run runs the command and returns its exit status: 0 for success, 1 for failure, and 2 for a usage
// error.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var line commandLine
	code := -1
	parser, err := kong.New(&line, kong.Name("bench"),
		kong.Description("Measures pingd and comparable systems as real processes on this machine."),
		kong.Writers(stdout, stderr), kong.Exit(func(c int) { code = c }), kong.UsageOnError(),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}))
	if err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return 2
	}
	selected, err := parser.Parse(args)
	if code >= 0 { // the parser has printed the help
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
