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

// The signals that a process which runs roles handles. SIGABRT still ends it with the stacks of all
// goroutines.
var (
	// stopSignals begin a graceful stop: Ctrl-C, systemd and Docker, nginx's QUIT and Ctrl-\.
	stopSignals = []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT}
	// reopenSignals are what log rotation sends to nginx and HAProxy, and what a terminal sends when
	// it is closed. They end nothing.
	reopenSignals = []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2}
)

// onSignals returns a channel that receives signals until stop is called.
func onSignals(signals []os.Signal, room int) (received chan os.Signal, stop func()) {
	received = make(chan os.Signal, room)
	signal.Notify(received, signals...)
	return received, func() { signal.Stop(received) }
}

// restartSignal is the RestartKillSignal of the systemd unit: it announces that another process will
// follow. Without systemd it is an ordinary stop.
const restartSignal = syscall.SIGINT

// errRestart is the cause of a stop by restartSignal.
var errRestart = errors.New("restart")

// errSecondSignal is the result of a second signal.
var errSecondSignal = errors.New("stopped at once on a second signal; requests under way are lost")

// sameStop is how long after the first signal another one is its copy: timeout(1), supervisors and
// terminals send each to the process and again to its group.
const sameStop = 200 * time.Millisecond

// untilSignal runs serve until it returns. The first signal ends its context; after a second
// one untilSignal returns at once, and serve ends with the process.
func untilSignal(ctx context.Context, signals <-chan os.Signal, log *slog.Logger, serve func(context.Context) error) error {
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
				if time.Since(first) < sameStop {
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

// reopenOnSignal opens the access log again, and looks at the certificate files, for each signal of
// reopenSignals until ctx ends.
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
		p.certs.Check()
	}
	log := p.log.With("signal", s.String())
	if p.accessFile == nil {
		log.Info("no log file to reopen; certificates are read again when they change, settings when pingd starts")
		return
	}
	if err := p.accessFile.reopen(); err != nil {
		log.Error("could not reopen the access log, writing on to the old file", "err", err)
		return
	}
	log.Info("reopened the access log", "file", p.accessFile.path)
}
