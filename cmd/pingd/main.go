package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/admin"
	_ "pingd/cmd/pingd/timerslack" // begins the program anew before main, if it is to serve
)

// Exit statuses.
const (
	statusOK     = 0
	statusFailed = 1
	statusUsage  = 2
)

func main() {
	args := os.Args[1:]
	if filepath.Base(os.Args[0]) == "redis-cli" { // a link, for scripts that use it
		args = append([]string{"redis-cli"}, args...)
	}
	os.Exit(run(context.Background(), args, os.Environ(), bindOnly, os.Stdout, os.Stderr))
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
	if problems := isolatedStore(ctx, o); problems != nil {
		config.Report(stderr, problems)
		return statusUsage
	}
	if o.Check {
		certificates, err := openCerts(o, nil)
		if err != nil {
			return report(stderr, err)
		}
		if certificates != nil {
			for _, w := range certificates.Warnings() {
				fmt.Fprintln(stderr, "pingd: warning:", w)
			}
		}
		warnings, err := checkStart(o, tryBind)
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
	if os.Getenv("NOTIFY_SOCKET") != "" {
		// A crash ends by a signal then. Go's own status for it is 2, after which the unit starts nothing
		// again, because it stands for a mistake in the settings.
		debug.SetTraceback("crash")
	}
	reopen, ignore := onSignals(reopenSignals, 1)
	defer ignore()
	signals, ignoreStop := onSignals(stopSignals, 2) // one to stop, one to stop at once
	defer ignoreStop()
	output := new(admin.Output)
	log, level := newLogger(io.MultiWriter(output, stderr), o)
	return report(stderr, untilSignal(ctx, signals, log, func(ctx context.Context) error {
		return serve(ctx, o, surroundings{log: log, logLevel: level, stdout: stdout, output: output, reopen: reopen})
	}))
}

// report prints an error and returns the exit status.
func report(stderr io.Writer, err error) int {
	if err != nil {
		fmt.Fprintln(stderr, "pingd:", plainLines(err.Error()))
		return statusFailed
	}
	return statusOK
}
