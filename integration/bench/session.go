//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"pingd/integration/testkit/procs"
)

// Flags are the flags of every subcommand.
type Flags struct {
	JSON  bool   `name:"json" help:"Print one JSON object instead of tables."`
	Pingd string `name:"pingd" placeholder:"PATH" help:"The pingd binary to measure (default: build it)."`
	Dir   string `name:"dir" placeholder:"DIR" help:"Keep data and logs in this directory, whose disk is the one measured (default: a temporary directory, removed at the end)."`
}

// session holds the flags and output streams that every subcommand uses.
type session struct {
	Flags
	Stdout io.Writer    // for the report, and nothing else
	Log    *slog.Logger // for progress

	builtBinary string // path of the binary after the first build
}

// errLost makes the exit status 1 although the benchmark itself worked.
var errLost = errors.New("acknowledged writes were lost")

// WithLab runs f with a new lab, which owns the directories, ports and processes of the run. It
// closes the lab afterwards, which stops the processes.
func (s *session) WithLab(f func(lab *procs.Lab) error) (err error) {
	dir := s.Dir
	if dir == "" {
		if dir, err = os.MkdirTemp("", "pingd-bench-"); err != nil {
			return fmt.Errorf("make directory: %w", err)
		}
		defer os.RemoveAll(dir)
	} else if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("make directory: %w", err)
	}
	lab, err := procs.NewLab(dir, s.Log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()
	return f(lab)
}

// Inspect measures the machine. It also returns a directory in the lab that the caller can use.
func (s *session) Inspect(lab *procs.Lab) (dir string, m machine, err error) {
	if dir, err = lab.Dir("machine"); err != nil {
		return "", m, err
	}
	m, err = inspectMachine(dir)
	return dir, m, err
}

// Binary returns the path of the pingd binary to measure. Unless --pingd is set, the first call
// builds it from this source tree. Call Binary before starting a timeout, because a build can take
// a minute on a busy machine.
func (s *session) Binary(ctx context.Context, lab *procs.Lab) (string, error) {
	if s.Pingd != "" {
		if _, err := os.Stat(s.Pingd); err != nil {
			return "", fmt.Errorf("--pingd=%s: %w\nhint: go build -o %s ./cmd/pingd", s.Pingd, err, s.Pingd)
		}
		return s.Pingd, nil
	}
	if s.builtBinary != "" {
		return s.builtBinary, nil
	}
	dir, err := lab.Dir("bin")
	if err != nil {
		return "", err
	}
	s.Log.Info("building", "package", "cmd/pingd")
	s.builtBinary, err = procs.Build(ctx, dir, "cmd/pingd")
	return s.builtBinary, err
}
