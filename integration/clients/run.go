//go:build e2e

package clients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// killWait is how long a killed program may take to exit.
const killWait = 5 * time.Second

func join(list []string) string { return strings.Join(list, ",") }

// Result is the result of one feature.
type Result struct {
	Feature string
	Problem string // "" if it works
}

// Features runs the library's features and returns their results and the library's version.
func (l *Library) Features(ctx context.Context, to Target, key string) (results []Result, version string, err error) {
	cmd := l.command(ctx, "features", to, key)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, "", fmt.Errorf("run %s: %w\n%s%s", l.Name, err, out, stderr.Bytes())
	}
	results, version = parseFeatures(string(out))
	if version == "" {
		return results, "", fmt.Errorf("run %s: it ended early\n%s%s", l.Name, out, stderr.Bytes())
	}
	return results, version, nil
}

// parseFeatures parses the output of a program in the mode "features". Its lines are "ok FEATURE",
// "fail FEATURE PROBLEM" and "library VERSION".
func parseFeatures(out string) (results []Result, version string) {
	for line := range strings.Lines(out) {
		what, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, problem, _ := strings.Cut(rest, " ")
		switch what {
		case "ok":
			results = append(results, Result{Feature: name})
		case "fail":
			if problem == "" {
				problem = "failed without a message"
			}
			results = append(results, Result{Feature: name, Problem: problem})
		case "library":
			version = rest
		}
	}
	return results, version
}

// Counter records the outcome of every increment. One goroutine calls its methods.
type Counter interface {
	Ack(number int64) error
	Fail(kind string)
}

// Count increments key every 20 ms until ctx is done or counter returns an error.
func (l *Library) Count(ctx context.Context, to Target, key string, counter Counter) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd := l.command(ctx, "count", to, key)
	var stderr tailWriter
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("run %s: %w", l.Name, err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("run %s: %w", l.Name, err)
	}
	readErr := l.readCounts(out, counter)
	ended := ctx.Err() != nil
	stop()
	err = cmd.Wait()
	switch {
	case readErr != nil:
		return fmt.Errorf("run %s: %w", l.Name, readErr)
	case ended:
		return nil
	case err == nil:
		err = errors.New("it ended by itself")
	}
	return fmt.Errorf("run %s: %w\n%s", l.Name, err, stderr.String())
}

// readCounts parses the output of a program in the mode "count", whose lines are "ack NUMBER", "err
// KIND" and "library VERSION", and passes the outcomes to counter. It ignores an incomplete last
// line of a killed program.
func (l *Library) readCounts(r io.Reader, counter Counter) error {
	in := bufio.NewReader(r)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return nil // Wait returns the reason
		}
		what, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		switch what {
		case "ack":
			n, err := strconv.ParseInt(rest, 10, 64)
			if err != nil {
				return fmt.Errorf("acknowledged %q: %w", rest, err)
			}
			if err := counter.Ack(n); err != nil {
				return err
			}
		case "err":
			counter.Fail(rest)
		case "library":
			l.version.Store(rest)
		}
	}
}

// tailWriter is a writer that keeps the last bytes.
type tailWriter struct{ b []byte }

const tailSize = 4 << 10

func (t *tailWriter) Write(p []byte) (int, error) {
	t.b = append(t.b, p...)
	if over := len(t.b) - tailSize; over > 0 {
		t.b = append([]byte(nil), t.b[over:]...)
	}
	return len(p), nil
}

func (t *tailWriter) String() string { return string(t.b) }
