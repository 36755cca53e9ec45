package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
)

// Exit statuses.
const (
	statusOK     = 0
	statusFailed = 1
	statusUsage  = 2
)

// Main runs pingd with the arguments and the environment of this process, and returns the exit status.
func Main() int {
	args := os.Args[1:]
	if filepath.Base(os.Args[0]) == "redis-cli" { // a link, for scripts that use it
		args = append([]string{"redis-cli"}, args...)
	}
	return run(context.Background(), args, os.Environ(), node.TryBind, os.Stdout, os.Stderr)
}

// run is the whole program. args are without the program's name, environ is that of
// os.Environ, and tryBind is how --check finds out whether a port is free. It returns the exit
// status: 0 done, 1 failed, 2 a mistake in args, environ or the configuration file.
func run(ctx context.Context, args, environ []string, tryBind func(addr string) error, stdout, stderr io.Writer) int {
	loaded := config.Load(args, config.Sources{Environ: environ, ReadFile: config.ReadFile, Stat: os.Stat, HostName: os.Hostname}, &commands{})
	if loaded.Help != "" {
		fmt.Fprint(stdout, loaded.Help)
		return statusOK
	}
	o := loaded.Options
	for _, w := range loaded.Warnings {
		fmt.Fprintln(stderr, "pingd: warning:", w)
	}
	if len(loaded.Problems) > 0 {
		config.Report(stderr, loaded.Problems)
		return statusUsage
	}
	if problems := node.CheckStoreReachable(ctx, o); problems != nil {
		config.Report(stderr, problems)
		return statusUsage
	}
	if o.Check {
		certificates, err := node.OpenCerts(o, nil)
		if err != nil {
			return report(stderr, err)
		}
		if certificates != nil {
			for _, w := range certificates.Warnings() {
				fmt.Fprintln(stderr, "pingd: warning:", w)
			}
		}
		warnings, err := node.CheckStart(o, tryBind)
		for _, w := range warnings {
			fmt.Fprintln(stderr, "pingd: warning:", w)
		}
		if err != nil {
			return report(stderr, err)
		}
		fmt.Fprintln(stdout, "configuration ok")
		config.Print(stdout, o)
		return statusOK
	}
	if loaded.Command != nil {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		return report(stderr, loaded.Command.(command).Run(ctx, newEnv(o, os.Stdin, stdout, stderr)))
	}
	return report(stderr, node.Serve(ctx, o, stdout, stderr))
}

// report prints an error and returns the exit status.
func report(stderr io.Writer, err error) int {
	if err != nil {
		fmt.Fprintln(stderr, "pingd:", plainLines(err.Error()))
		return statusFailed
	}
	return statusOK
}
