package node

import (
	"context"
	"io"
	"os"
	"runtime/debug"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/admin"
)

// Serve runs the roles of o until ctx ends or a signal stops them. The log goes to stderr.
func Serve(ctx context.Context, o config.Options, stdout, stderr io.Writer) error {
	if os.Getenv("NOTIFY_SOCKET") != "" {
		// Under systemd, make a crash end with a signal. Go's exit status for a panic is 2, which
		// pingd also uses for invalid settings, and the unit does not restart the service after
		// that status.
		debug.SetTraceback("crash")
	}
	reopen, ignore := onSignals(reopenSignals, 1 /* buffer */)
	defer ignore()
	signals, ignoreStop := onSignals(stopSignals, 2 /* buffer */) // the first stops gracefully, the second at once
	defer ignoreStop()
	output := new(admin.Output) // keeps the last lines of the log for the admin listener
	log, level := NewLogger(io.MultiWriter(output, stderr), o)
	return runUntilSignal(ctx, signals, log, func(ctx context.Context) error {
		return runProcess(ctx, o, processIO{log: log, logLevel: level, stdout: stdout, output: output, reopen: reopen})
	})
}
