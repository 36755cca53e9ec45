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
	Dir   string `name:"dir" placeholder:"DIR" help:"Keep data and logs below this directory; its disk is what is measured (default: a temporary directory, removed at the end)."`
}

// session is what a subcommand works with.
type session struct {
	Flags
	Stdout io.Writer    // for the report, and nothing else
	Log    *slog.Logger // for progress

	built string // path of the binary after the first build
}

// errLost makes the exit status 1 although the benchmark itself worked.
var errLost = errors.New("acknowledged writes were lost")

// WithLab runs f with a Lab and closes it afterwards.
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

// Inspect measures the machine, with a directory of the lab that f can use too.
func (s *session) Inspect(lab *procs.Lab) (dir string, m machine, err error) {
	if dir, err = lab.Dir("machine"); err != nil {
		return "", m, err
	}
	m, err = inspectMachine(dir)
	return dir, m, err
}

// Binary returns the pingd to measure, built once from this tree unless the flag names
// one. Call it before a start with a time limit: a build may take a minute on a busy
// machine.
func (s *session) Binary(ctx context.Context, lab *procs.Lab) (string, error) {
	if s.Pingd != "" {
		if _, err := os.Stat(s.Pingd); err != nil {
			return "", fmt.Errorf("--pingd=%s: %w\nhint: go build -o %s ./cmd/pingd", s.Pingd, err, s.Pingd)
		}
		return s.Pingd, nil
	}
	if s.built != "" {
		return s.built, nil
	}
	dir, err := lab.Dir("bin")
	if err != nil {
		return "", err
	}
	s.Log.Info("building", "package", "cmd/pingd")
	s.built, err = procs.Build(ctx, dir, "cmd/pingd")
	return s.built, err
}
