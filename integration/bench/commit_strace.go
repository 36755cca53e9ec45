//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/thirdparty"
)

// diskCalls counts the disk activity of a process.
type diskCalls struct {
	syncs uint64 // fsync, fdatasync, sync_file_range
	bytes uint64 // written to files
}

// tracer is an strace process that is attached to one node.
type tracer struct {
	cmd    *exec.Cmd
	stderr bytes.Buffer
	output string // the file that strace writes to
}

// traceDisk starts to trace a process and all its threads.
func traceDisk(ctx context.Context, dir string, pid int) (*tracer, error) {
	path, err := exec.LookPath("strace")
	if err != nil {
		return nil, &thirdparty.MissingError{Program: "strace", Debian: "strace"}
	}
	t := &tracer{output: filepath.Join(dir, fmt.Sprintf("strace-%d-%d", pid, time.Now().UnixNano()))}
	// -f follows threads, -y prints the path of each file descriptor, and -s 0 omits the data.
	t.cmd = exec.Command(path, "-f", "-y", "-s", "0", "-o", t.output,
		"-e", "trace=fsync,fdatasync,sync_file_range,write,writev,pwrite64,pwritev", "-p", strconv.Itoa(pid))
	t.cmd.Stderr = &t.stderr
	if err := t.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start strace: %w", err)
	}
	if err := testkit.Poll(ctx, func(context.Context) error { return checkTraced(pid) }); err != nil {
		_, stopErr := t.stop()
		return nil, errors.Join(err, stopErr)
	}
	return t, nil
}

// errUntraced means that a thread is not traced yet.
var errUntraced = errors.New("not traced by strace; is tracing allowed here?")

// checkTraced returns an error unless every thread of a process is being traced.
func checkTraced(pid int) error {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	if err != nil {
		return fmt.Errorf("list threads: %w", err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		// a read error means that the thread has exited
		if err == nil && bytes.Contains(text, []byte("TracerPid:\t0\n")) {
			return fmt.Errorf("%s: %w", f, errUntraced)
		}
	}
	return nil
}

// stop stops the trace and returns the counts.
func (t *tracer) stop() (diskCalls, error) {
	if err := t.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return diskCalls{}, fmt.Errorf("stop strace: %w", err)
	}
	_ = t.cmd.Wait() // strace exits with an error because of the signal
	f, err := os.Open(t.output)
	if err != nil {
		return diskCalls{}, fmt.Errorf("read trace: %w: %s", err, t.stderr.Bytes())
	}
	defer f.Close()
	defer os.Remove(t.output)
	return parseTrace(f)
}

// parseTrace counts the calls in the output of strace -f -y:
//
//	123 fdatasync(9</data/wal/1.wal>) = 0
//	124 pwrite64(9</data/wal/1.wal>, ""..., 48, 0 <unfinished ...>
//	124 <... pwrite64 resumed>) = 48
//
// Writes to sockets, pipes, standard output and standard error are not counted.
func parseTrace(r io.Reader) (c diskCalls, err error) {
	unfinished := map[string]bool{} // threads that are in the middle of a write to a file
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		thread, call, ok := strings.Cut(strings.TrimLeft(lines.Text(), " "), " ")
		call = strings.TrimLeft(call, " ")
		if !ok {
			continue
		}
		if strings.HasPrefix(call, "<... ") {
			if unfinished[thread] {
				c.bytes += parseReturnValue(call)
			}
			delete(unfinished, thread)
			continue
		}
		name, args, ok := strings.Cut(call, "(")
		if !ok || !isFileCall(args) {
			continue
		}
		if strings.Contains(name, "sync") {
			c.syncs++
			continue
		}
		if strings.HasSuffix(call, "<unfinished ...>") {
			unfinished[thread] = true
			continue
		}
		c.bytes += parseReturnValue(call)
	}
	if err := lines.Err(); err != nil {
		return c, fmt.Errorf("read trace: %w", err)
	}
	return c, nil
}

// isFileCall reports whether the first argument of a system call is a regular file other than
// standard output or standard error.
func isFileCall(args string) bool {
	fd, path, ok := strings.Cut(args, "<")
	return ok && fd != "1" && fd != "2" && strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "/dev/")
}

// parseReturnValue returns the result of a system call, or 0 if the call failed.
func parseReturnValue(call string) uint64 {
	at := strings.LastIndex(call, " = ")
	if at < 0 {
		return 0
	}
	text, _, _ := strings.Cut(call[at+len(" = "):], " ")
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}
