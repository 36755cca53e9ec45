//go:build e2e

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// errH2load means that the output of h2load could not be parsed.
var errH2load = errors.New("unexpected output of h2load")

// runH2load loads a proxy over TLS from one thread. The measurement starts after a warm-up of one
// second, in which all clients complete their handshakes. wrk is unsuitable here: it counts the
// time that it spends on other clients' handshakes as response time, which would dominate its p99.
// begin and end are called at the start and the end of the measured time.
func runH2load(ctx context.Context, program, addr string, l wrkLoad, begin, end func() error) (r wrkResult, err error) {
	dir, err := os.MkdirTemp("", "pingd-h2load-")
	if err != nil {
		return r, fmt.Errorf("make directory for h2load: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "requests")
	// One thread (-t), one request at a time per connection (-m), the clients (-c) and the seconds
	// (-D).
	args := []string{
		"-t1", "-m1", "-c" + strconv.Itoa(l.clients), "-D" + strconv.Itoa(int(l.duration.Seconds())), "--warm-up-time=1", "--log-file=" + file,
	}
	if !l.http2 {
		args = append(args, "--h1")
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd := exec.CommandContext(ctx, program, append(args, "https://"+addr+l.path)...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return r, fmt.Errorf("run h2load: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return r, fmt.Errorf("run h2load: %w", err)
	}
	text, err := watchOutput(out, map[string]func() error{"Main benchmark duration is started": begin, "Main benchmark duration is over": end})
	if err != nil {
		stop()
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return r, fmt.Errorf("run h2load: %w: %s", err, text)
	}
	f, err := os.Open(file)
	if err != nil {
		return r, fmt.Errorf("read h2load's log: %w", err)
	}
	defer f.Close()
	if r, err = parseH2loadLog(f); err != nil {
		return r, fmt.Errorf("%w\n%s", err, text)
	}
	r.rate = float64(r.requests) / l.duration.Seconds()
	return r, nil
}

// watchOutput reads out until EOF and returns the text. When a line begins with a key of callbacks,
// it calls that key's function. It returns an error if a key never appears.
func watchOutput(out io.Reader, callbacks map[string]func() error) (text string, err error) {
	var all strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(&all, lines.Text())
		for prefix, callback := range callbacks {
			if strings.HasPrefix(lines.Text(), prefix) {
				delete(callbacks, prefix)
				err = errors.Join(err, callback())
			}
		}
	}
	if len(callbacks) > 0 {
		err = errors.Join(err, errH2load)
	}
	return all.String(), err
}

// parseH2loadLog parses h2load's log. Each line holds a request's start time in µs, its status (-1
// if it failed) and its duration in µs.
func parseH2loadLog(log io.Reader) (r wrkResult, err error) {
	var latencies []time.Duration
	for lines := bufio.NewScanner(log); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		if len(words) < 3 {
			return r, fmt.Errorf("%w: %q", errH2load, lines.Text())
		}
		status, err1 := strconv.Atoi(words[1])
		us, err2 := strconv.ParseInt(words[2], 10, 64)
		if err := errors.Join(err1, err2); err != nil {
			return r, fmt.Errorf("%w: %q: %w", errH2load, lines.Text(), err)
		}
		if status < 200 || status > 399 {
			r.failed++
			continue
		}
		latencies = append(latencies, time.Duration(us)*time.Microsecond)
	}
	r.setLatencies(latencies)
	if r.requests == 0 {
		return r, fmt.Errorf("%w: no request succeeded", errH2load)
	}
	return r, nil
}

// setLatencies sets the number of requests and the percentiles. It sorts latencies in place.
func (r *wrkResult) setLatencies(latencies []time.Duration) {
	r.requests = int64(len(latencies))
	if len(latencies) == 0 {
		return
	}
	slices.Sort(latencies)
	r.p50, r.p99 = latencies[len(latencies)/2], latencies[len(latencies)*99/100]
}
