package host

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shirou/gopsutil/v3/disk"
)

// macOSSystem returns the portableSystem for macOS. This file has no build constraint, so that
// its tests run on every system.
//
// pingd is built without cgo. In that case gopsutil 3.24.5 has no CPU times and no disk counters
// on macOS, and it runs ps once for each property of each process. The CPU times therefore come
// from iostat, and all processes come from a single run of ps. Disk counters are left out,
// because iostat does not separate reads from writes.
func macOSSystem() portableSystem {
	cpu := &iostatReader{start: startIostat}
	system := gopsutilSystem()
	system.readCPU = cpu.read
	system.readDisks = nil
	system.swapGrows = true
	system.listProcesses = runPS
	system.hidesMount = hidesMacOSMount
	system.close = cpu.close
	return system
}

// hidesMacOSMount hides read-only volumes, such as the system volume and disk images, which may
// always be full, and the helper volumes that the Finder hides too. The data volume is also
// marked nobrowse, but it holds all the users' files.
func hidesMacOSMount(p disk.PartitionStat) bool {
	if p.Mountpoint == "/System/Volumes/Data" {
		return false
	}
	return slices.Contains(p.Opts, "ro") || slices.Contains(p.Opts, "nobrowse")
}

// macOSCommand prepares a system program. The fixed locale gives numbers a decimal point.
func macOSCommand(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = []string{"LC_ALL=C"}
	return cmd
}

// runPS lists all processes. It does not ask for command lines: ps joins the arguments with
// spaces, after which a secret that contains a space can no longer be hidden reliably.
func runPS(ctx context.Context) ([]Process, error) {
	out, err := macOSCommand(ctx, "/bin/ps", "-ax", "-o", "pid=,ppid=,state=,rss=,time=,ucomm=").Output()
	if err != nil {
		return nil, fmt.Errorf("run ps: %w", err)
	}
	return parsePS(string(out)), nil
}

// parsePS parses the output of runPS and skips invalid lines. A line looks like this, with the
// memory in KiB and the CPU time in minutes and seconds:
//
//	412     1 Ss    20480  75:03.21 Google Chrome
func parsePS(text string) []Process {
	const columnsBeforeName = 5
	var list []Process
	for line := range strings.Lines(text) {
		var (
			p            Process
			kib, minutes uint64
			seconds      float64
		)
		fields := strings.Fields(line)
		if len(fields) <= columnsBeforeName {
			continue
		}
		_, err := fmt.Sscanf(strings.Join(fields[:columnsBeforeName], " "), "%d %d %s %d %d:%f",
			&p.PID, &p.Parent, &p.State, &kib, &minutes, &seconds)
		if err != nil {
			continue
		}
		p.Name = strings.Join(fields[columnsBeforeName:], " ")
		p.State = strings.Replace(p.State[:1], "U", "D", 1) // an uninterruptible wait is D on Linux
		p.RSS = kib * 1024
		p.ticks = secondsToTicks(float64(minutes)*60 + seconds)
		list = append(list, p)
	}
	return list
}

const (
	// iostatMaxAge is how long a report of iostat, which should come every second, stays valid.
	iostatMaxAge = 3 * time.Second
	// iostatRestartDelay is the minimum time between two starts of iostat.
	iostatRestartDelay = 30 * time.Second
)

// errNoCPUReport means that iostat has just started. It does not deserve a warning.
var errNoCPUReport = errors.New("iostat has not reported yet")

// iostatReader gets the CPU usage of the whole machine from one iostat process that keeps running
// and prints percentages every second.
//
// A Sample holds counters, so every read adds the newest percentages to counters of its own.
// Only the ratios between those counters are meaningful. That is enough for the cpu.* series,
// and Prometheus gets only per-core times, which stay empty.
type iostatReader struct {
	// start starts iostat and returns its output. Closing the output stops iostat.
	start func() (io.ReadCloser, error)

	// These fields belong to the goroutine that calls read and close.
	output    io.ReadCloser // nil while iostat is not running
	done      chan struct{} // closed when output has ended
	startedAt time.Time
	startErr  error
	total     CPU

	mu         sync.Mutex
	report     CPU // the newest percentages; guarded by mu
	reportedAt time.Time
}

// read stores the CPU counters in dst. It starts iostat if necessary and never waits for it.
func (r *iostatReader) read(_ context.Context, dst *Stat) error {
	r.mu.Lock()
	report, age := r.report, time.Since(r.reportedAt)
	r.mu.Unlock()
	if age <= iostatMaxAge {
		r.total.User += report.User
		r.total.System += report.System
		r.total.Idle += report.Idle
		dst.Total = r.total
		return nil
	}
	if time.Since(r.startedAt) >= iostatRestartDelay {
		r.restart()
	}
	switch {
	case r.startErr != nil:
		return r.startErr
	case time.Since(r.startedAt) <= iostatMaxAge:
		return errNoCPUReport
	}
	return errors.New("iostat does not report CPU usage")
}

func (r *iostatReader) restart() {
	r.close()
	r.startedAt = time.Now()
	output, err := r.start()
	r.startErr = err
	if err != nil {
		return
	}
	done := make(chan struct{})
	r.output, r.done = output, done
	go func() {
		defer close(done)
		r.readReports(output)
	}()
}

// readReports stores each report of iostat until the output ends.
func (r *iostatReader) readReports(output io.Reader) {
	first := true
	for lines := bufio.NewScanner(output); lines.Scan(); {
		report, ok := parseIostat(lines.Text())
		if !ok {
			continue // a header, which iostat repeats
		}
		if first {
			first = false // the first report is the average since boot
			continue
		}
		r.mu.Lock()
		r.report, r.reportedAt = report, time.Now()
		r.mu.Unlock()
	}
}

func (r *iostatReader) close() {
	if r.output != nil {
		_ = r.output.Close() // reports that iostat was killed
		<-r.done
		r.output = nil
	}
}

// parseIostat parses a line with the columns "us sy id 1m 5m 15m" into percentages.
func parseIostat(line string) (report CPU, ok bool) {
	fields := strings.Fields(line)
	if len(fields) != 6 {
		return CPU{}, false
	}
	for i, to := range [...]*uint64{&report.User, &report.System, &report.Idle} {
		percent, err := strconv.ParseUint(fields[i], 10, 8)
		if err != nil {
			return CPU{}, false
		}
		*to = percent
	}
	return report, report.Total() > 0
}

// startIostat starts iostat without disk columns. If pingd is killed, iostat exits at its next
// write to the broken pipe.
func startIostat() (io.ReadCloser, error) {
	ctx, kill := context.WithCancel(context.Background())
	cmd := macOSCommand(ctx, "/usr/sbin/iostat", "-n", "0", "-w", "1")
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		kill()
		return nil, fmt.Errorf("start iostat: %w", err)
	}
	return commandOutput{output, cmd, kill}, nil
}

// commandOutput is the standard output of a running program.
type commandOutput struct {
	io.Reader
	cmd  *exec.Cmd
	kill func()
}

// Close kills the program and waits for it to exit.
func (c commandOutput) Close() error {
	c.kill()
	return c.cmd.Wait()
}
