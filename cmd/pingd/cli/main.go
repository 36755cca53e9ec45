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
	if filepath.Base(os.Args[0]) == "redis-cli" { // invoked through a symlink
		args = append([]string{"redis-cli"}, args...)
	}
	return run(context.Background(), args, os.Environ(), node.TryBind, os.Stdout, os.Stderr)
}

// run is the whole program, and returns its exit status. args excludes the program name, environ
// has the form of os.Environ, and tryBind is what --check calls to find out whether a port is free.
func run(ctx context.Context, args, environ []string, tryBind func(addr string) error, stdout, stderr io.Writer) int {
	loaded := config.Load(args, config.Sources{Environ: environ, ReadFile: config.ReadFile, Stat: os.Stat, HostName: os.Hostname}, &commands{})
	if loaded.Help != "" {
		fmt.Fprint(stdout, loaded.Help)
		return statusOK
	}
	o := loaded.Options
	printWarnings(stderr, loaded.Warnings)
	if len(loaded.Problems) > 0 {
		config.Report(stderr, loaded.Problems)
		return statusUsage
	}
	if problems := node.CheckStoreReachable(ctx, o); problems != nil {
		config.Report(stderr, problems)
		return statusUsage
	}
	if o.Check {
		return exitStatusFor(stderr, checkSettings(o, tryBind, stdout, stderr))
	}
	if loaded.Command != nil {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		return exitStatusFor(stderr, loaded.Command.(command).Run(ctx, newEnv(o, os.Stdin, stdout, stderr)))
	}
	return exitStatusFor(stderr, node.Serve(ctx, o, stdout, stderr))
}

// checkSettings implements --check for valid settings: it tests the certificates, files and ports
// that a start would use, and prints the settings.
func checkSettings(o config.Options, tryBind func(addr string) error, stdout, stderr io.Writer) error {
	certificates, err := node.OpenCerts(o, nil)
	if err != nil {
		return err
	}
	if certificates != nil {
		printWarnings(stderr, certificates.Warnings())
	}
	warnings, err := node.CheckStart(o, tryBind)
	printWarnings(stderr, warnings)
	if err != nil {
		return err
	}
	fmt.Fprintln(stdout, "configuration ok")
	config.Print(stdout, o)
	return nil
}

func printWarnings(stderr io.Writer, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(stderr, "pingd: warning:", w)
	}
}

// exitStatusFor prints err, if it is not nil, and returns the corresponding exit status.
func exitStatusFor(stderr io.Writer, err error) int {
	if err != nil {
		fmt.Fprintln(stderr, "pingd:", sanitizeLines(err.Error()))
		return statusFailed
	}
	return statusOK
}
