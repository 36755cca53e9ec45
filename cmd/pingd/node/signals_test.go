package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The first signal cancels the context of the function that serves. A second signal ends the wait
// for that function.
func TestSignals(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	errStuck := errors.New("stuck")
	t.Run("without a signal", func(t *testing.T) {
		err := runUntilSignal(t.Context(), nil, quiet, func(context.Context) error { return errStuck })
		if !errors.Is(err, errStuck) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("first signal", func(t *testing.T) {
		signals := make(chan os.Signal, 2)
		signals <- syscall.SIGTERM
		err := runUntilSignal(t.Context(), signals, quiet, func(ctx context.Context) error { <-ctx.Done(); return nil })
		if err != nil {
			t.Errorf("got %v", err)
		}
	})
	// A second signal counts only if it is not a duplicate of the first, such as timeout(1) sends.
	t.Run("second signal", func(t *testing.T) {
		testkit.Simulate(t, func(t *testing.T) {
			signals := make(chan os.Signal, 2)
			signals <- syscall.SIGTERM
			signals <- syscall.SIGTERM
			time.AfterFunc(time.Second, func() { signals <- syscall.SIGINT })
			release := make(chan struct{})
			defer close(release)
			began := time.Now()
			err := runUntilSignal(t.Context(), signals, quiet, func(context.Context) error { <-release; return nil })
			if !errors.Is(err, errSecondSignal) || time.Since(began) != time.Second {
				t.Errorf("got %v after %v", err, time.Since(began))
			}
		})
	})
}
