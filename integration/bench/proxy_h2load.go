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

// errH2load means that h2load printed something else than expected.
var errH2load = errors.New("unexpected output of h2load")

// runH2load loads a server over TLS from one thread. It measures after a second in which all clients make their
// handshakes: wrk would count the time in which it makes those of other clients as
// waiting for a response, and that would be its p99. begin and end are called around the measured
// time.
func runH2load(ctx context.Context, program, addr string, l wrkLoad, begin, end func() error) (r wrkResult, err error) {
	dir, err := os.MkdirTemp("", "pingd-h2load-")
	if err != nil {
		return r, fmt.Errorf("make directory for h2load: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "requests")
	args := []string{
		"-t1", "-m1", "-c" + strconv.Itoa(l.clients), "-D" + strconv.Itoa(int(l.time.Seconds())), "--warm-up-time=1", "--log-file=" + file,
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
	text, err := follow(out, map[string]func() error{"Main benchmark duration is started": begin, "Main benchmark duration is over": end})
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
	if r, err = parseRequests(f); err != nil {
		return r, fmt.Errorf("%w\n%s", err, text)
	}
	r.rate = float64(r.requests) / l.time.Seconds()
	return r, nil
}

// follow reads lines to the end, and calls the function of each prefix when a line begins with it. All have to come.
func follow(out io.Reader, when map[string]func() error) (text string, err error) {
	var all strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(&all, lines.Text())
		for prefix, do := range when {
			if strings.HasPrefix(lines.Text(), prefix) {
				delete(when, prefix)
				err = errors.Join(err, do())
			}
		}
	}
	if len(when) > 0 {
		err = errors.Join(err, errH2load)
	}
	return all.String(), err
}

// parseRequests reads h2load's log: start in µs, status (-1: failed) and duration in µs of each request.
func parseRequests(log io.Reader) (r wrkResult, err error) {
	var took []time.Duration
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
		took = append(took, time.Duration(us)*time.Microsecond)
	}
	r.setTimes(took)
	if r.requests == 0 {
		return r, fmt.Errorf("%w: no request succeeded", errH2load)
	}
	return r, nil
}

// setTimes sets the number of requests and the percentiles from the time of each, and sorts them.
func (r *wrkResult) setTimes(took []time.Duration) {
	r.requests = int64(len(took))
	if len(took) == 0 {
		return
	}
	slices.Sort(took)
	r.p50, r.p99 = took[len(took)/2], took[len(took)*99/100]
}
