//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit/procs"
)

func newTestSession(dir string) *session {
	return &session{Flags: Flags{Dir: dir}, Stdout: io.Discard, Log: slog.New(slog.DiscardHandler)}
}

// sleep waits for exactly its duration, unless the context ends first.
func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := sleep(t.Context(), time.Hour); err != nil || time.Since(began) != time.Hour {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		for _, d := range []time.Duration{0, -time.Second} { // these return at once
			if err := sleep(t.Context(), d); err != nil || time.Since(began) != time.Hour {
				t.Errorf("%s: %v after %s", d, err, time.Since(began))
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := sleep(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Hour+time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

// withTimeout ends a wait that hangs, and passes on the wait's own error.
func TestWithTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		if err := withTimeout(t.Context(), time.Minute, hang); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		errWait := errors.New("wait failed")
		if err := withTimeout(t.Context(), time.Minute, func(context.Context) error { return errWait }); !errors.Is(err, errWait) {
			t.Error(err)
		}
	})
}

// The data in --dir is kept for inspection, whereas a temporary directory is removed, even if the
// benchmark fails.
func TestWithLab(t *testing.T) {
	failed := errors.New("failed")
	for _, dir := range []string{"", filepath.Join(t.TempDir(), "new", "one")} {
		var labDir string
		err := newTestSession(dir).WithLab(func(lab *procs.Lab) (err error) {
			if labDir, err = lab.Dir("d"); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(labDir, "file"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			return failed
		})
		if !errors.Is(err, failed) {
			t.Error(err)
		}
		_, err = os.Stat(labDir)
		if kept, wantKept := err == nil, dir != ""; kept != wantKept {
			t.Errorf("--dir=%q: afterwards %v", dir, err)
		}
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := newTestSession(filepath.Join(file, "below")).WithLab(func(*procs.Lab) error { t.Error("the benchmark ran"); return nil }); err == nil {
		t.Error("no error for a --dir below a regular file")
	}
}

// Inspect returns a scratch directory and a description of the machine, with its cores and the
// duration of a sync.
func TestInspect(t *testing.T) {
	err := newTestSession("").WithLab(func(lab *procs.Lab) error {
		dir, m, err := newTestSession("").Inspect(lab)
		if info, statErr := os.Stat(dir); err != nil || statErr != nil || !info.IsDir() || m.Cores < 1 || m.SyncMS <= 0 {
			t.Errorf("%s, %+v, %v, %v", dir, m, err, statErr)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// The binary given by --pingd is the one measured. If it is missing, the error shows the command
// that builds it.
func TestBinary(t *testing.T) {
	s := newTestSession("")
	err := s.WithLab(func(lab *procs.Lab) error {
		s.Pingd = os.Args[0]
		if got, err := s.Binary(t.Context(), lab); got != os.Args[0] || err != nil {
			t.Errorf("%s, %v", got, err)
		}
		s.Pingd = filepath.Join(t.TempDir(), "none")
		_, err := s.StartCluster(t.Context(), lab, procs.ClusterConfig{Stores: 1})
		if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "hint: go build -o "+s.Pingd) {
			t.Error(err)
		}
		// Without --pingd, the binary is built only once.
		s.Pingd, s.builtBinary = "", "built before"
		if got, err := s.Binary(t.Context(), lab); got != s.builtBinary || err != nil {
			t.Errorf("built again: %s, %v", got, err)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	var out bytes.Buffer
	s = &session{Stdout: &out, Log: slog.New(slog.DiscardHandler)}
	if err := s.WithLab(func(*procs.Lab) error { return nil }); err != nil || out.Len() > 0 {
		t.Errorf("%v; standard output must hold only the report, got: %q", err, &out)
	}
}
