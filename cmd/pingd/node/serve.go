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
		// A crash ends by a signal then. Go's own status for it is 2, after which the unit starts nothing
		// again, because it stands for a mistake in the settings.
		debug.SetTraceback("crash")
	}
	reopen, ignore := onSignals(reopenSignals, 1)
	defer ignore()
	signals, ignoreStop := onSignals(stopSignals, 2) // one to stop, one to stop at once
	defer ignoreStop()
	output := new(admin.Output)
	log, level := NewLogger(io.MultiWriter(output, stderr), o)
	return untilSignal(ctx, signals, log, func(ctx context.Context) error {
		return serve(ctx, o, surroundings{log: log, logLevel: level, stdout: stdout, output: output, reopen: reopen})
	})
}
