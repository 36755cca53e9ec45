package host

import (
	"context"
	"os"
	"strings"

	"github.com/shirou/gopsutil/v3/process"
)

// portableProcesses is the ProcessReader for systems without /proc. It knows the name, parent,
// state, CPU usage and memory of each process. It is not safe for concurrent use.
type portableProcesses struct {
	ctx     context.Context
	list    func(context.Context) ([]Process, error)
	rows    map[int]*processRow // by PID
	scanErr error               // the result of the last Scan
}

// Scan reads every process and computes its CPU usage since the previous Scan. The time now is
// in seconds.
func (t *portableProcesses) Scan(now float64) error {
	ctx, cancel := context.WithTimeout(t.ctx, portableTimeout)
	defer cancel()
	list, err := t.list(ctx)
	t.scanErr = err
	rows := make(map[int]*processRow, len(list))
	for _, p := range list {
		p.Partial = true // no threads, I/O or command line
		p.ticksReadAt = now
		// A different name, or less CPU time than before, means that the PID was reused.
		old := t.rows[p.PID]
		sameProcess := old != nil && old.Name == p.Name && p.ticks >= old.ticks
		if sameProcess && now > old.ticksReadAt {
			cpuSeconds := float64(p.ticks-old.ticks) / UserHZ
			p.CPU = cpuSeconds / (now - old.ticksReadAt)
		}
		rows[p.PID] = &processRow{Process: p}
	}
	t.rows = rows
	return err
}

// Refresh does nothing, because reading a few processes can cost as much as reading all of them.
func (t *portableProcesses) Refresh(float64) {}

// Top returns the n processes that use the most CPU, the n that use the most memory, and every
// pingd, busiest first.
func (t *portableProcesses) Top(n int) []Process {
	rows := make([]*processRow, 0, len(t.rows))
	for _, r := range t.rows {
		rows = append(rows, r)
	}
	top := []Process{}
	for _, r := range selectTop(rows, n, byCPU, byMemory) {
		p := r.Process
		p.Name = strings.ToValidUTF8(p.Name, "\uFFFD")
		top = append(top, p)
	}
	return top
}

// Count returns the number of processes at the last Scan.
func (t *portableProcesses) Count() int { return len(t.rows) }

// OwnUsage returns the usage of this process at the last Scan.
func (t *portableProcesses) OwnUsage(float64) (Usage, bool) {
	r := t.rows[os.Getpid()]
	if r == nil {
		return Usage{}, false
	}
	return Usage{CPUSeconds: float64(r.ticks) / UserHZ, Memory: float64(r.RSS), ReadAt: r.ticksReadAt}, true
}

// Warnings describes the failure of the last Scan, if any.
func (t *portableProcesses) Warnings() []string {
	if t.scanErr != nil {
		return []string{"no process list: " + t.scanErr.Error()}
	}
	return nil
}

// Close does nothing, because no files stay open.
func (t *portableProcesses) Close() {}

// stateLetters maps gopsutil's process states to the letters that ps uses.
var stateLetters = map[string]string{
	process.Running: "R", process.Sleep: "S", process.Blocked: "D",
	process.Zombie: "Z", process.Stop: "T", process.Idle: "I",
}

// listProcesses reads all processes with gopsutil. It skips processes that exit meanwhile.
func listProcesses(ctx context.Context) ([]Process, error) {
	pids, err := process.PidsWithContext(ctx)
	if err != nil {
		return nil, err
	}
	var list []Process
	for _, pid := range pids {
		source := &process.Process{Pid: pid}
		times, err := source.TimesWithContext(ctx)
		if err != nil {
			continue
		}
		memory, err := source.MemoryInfoWithContext(ctx)
		if err != nil {
			continue
		}
		p := Process{PID: int(pid), RSS: memory.RSS, ticks: secondsToTicks(times.User + times.System)}
		if p.Name, err = source.NameWithContext(ctx); err != nil {
			continue
		}
		if parent, err := source.PpidWithContext(ctx); err == nil {
			p.Parent = int(parent)
		}
		if states, err := source.StatusWithContext(ctx); err == nil && len(states) > 0 {
			p.State = stateLetters[states[0]]
		}
		list = append(list, p)
	}
	return list, nil
}
