package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// The signals that the daemon handles. SIGABRT is not among them, so it still ends the process with
// a dump of all goroutines.
var (
	// stopSignals begin a graceful stop. They come from Ctrl-C, systemd or Docker. SIGQUIT is
	// included because it is nginx's signal for a graceful stop.
	stopSignals = []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT}
	// reopenSignals make the process reopen its files and keep running. Log rotation sends them to
	// nginx and HAProxy, and a terminal sends SIGHUP when it is closed.
	reopenSignals = []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2}
)

// onSignals returns a channel that receives signals until stop is called.
func onSignals(signals []os.Signal, buffer int) (received chan os.Signal, stop func()) {
	received = make(chan os.Signal, buffer)
	signal.Notify(received, signals...)
	return received, func() { signal.Stop(received) }
}

// restartSignal is the systemd unit's RestartKillSignal, which means that another process will
// follow. Without systemd it is an ordinary stop.
const restartSignal = syscall.SIGINT

// errRestart is the cause of a stop by restartSignal.
var errRestart = errors.New("restart")

// errSecondSignal is the result of a second signal.
var errSecondSignal = errors.New("stopped at once on a second signal; requests in progress are lost")

// duplicateSignalWindow is how long after the first signal another signal counts as a duplicate.
// timeout(1), supervisors and terminals send a signal both to the process and to its process group.
const duplicateSignalWindow = 200 * time.Millisecond

// runUntilSignal runs serve and returns its result. The first signal cancels serve's context. After
// a second signal, runUntilSignal returns at once and leaves serve running until the process exits.
func runUntilSignal(ctx context.Context, signals <-chan os.Signal, log *slog.Logger, serve func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	done := make(chan error, 1)
	go func() { done <- serve(ctx) }()
	var first time.Time
	for {
		select {
		case err := <-done:
			return err
		case s := <-signals:
			if !first.IsZero() {
				if time.Since(first) < duplicateSignalWindow {
					continue
				}
				return errSecondSignal
			}
			first = time.Now()
			log.Info("stopping; a second signal stops at once", "signal", s.String())
			if s == restartSignal {
				stop(errRestart)
			}
			stop(nil)
		}
	}
}

// reopenOnSignal handles reopenSignals until ctx ends. Each signal reopens the access log and
// checks the certificate files for changes. SIGHUP also reloads the user's program.
func (p *process) reopenOnSignal(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case s := <-p.reopen:
			p.reopenFiles(s)
			if s == syscall.SIGHUP && p.program != nil {
				go p.reloadProgram(ctx)
			}
		}
	}
}

func (p *process) reopenFiles(s os.Signal) {
	if p.certs != nil {
		p.certs.ReloadNow()
	}
	log := p.log.With("signal", s.String())
	if p.accessFile == nil {
		log.Info("no log file to reopen; certificates are read again when they change, settings when pingd starts")
		return
	}
	if err := p.accessFile.reopen(); err != nil {
		log.Error("could not reopen the access log, still writing to the old file", "err", err)
		return
	}
	log.Info("reopened the access log", "file", p.accessFile.path)
}
