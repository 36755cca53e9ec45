package host

import (
	"cmp"
	"slices"
	"strconv"

	"pingd/monitor/host/scan"
)

const (
	busyCount = 30 // the number of processes that Refresh reads
	// maxOpenProcesses limits the stat files that stay open. The files of any further processes are
	// opened for each read.
	maxOpenProcesses = 1000
	maxProcesses     = 65536
	// kthreaddPID identifies kthreadd, the parent of the kernel's own threads. These threads have
	// no I/O counters and no command line.
	kthreaddPID = 2
)

// ProcessTable reads the processes of a machine from /proc. Create it with NewProcessTable. It is
// not safe for concurrent use.
type ProcessTable struct {
	proc      string    // the path of /proc
	dir       scan.File // that directory, if dirOpen is set
	dirOpen   bool
	rows      map[int]*processRow // by PID
	busy      []*processRow       // the processes that Refresh reads
	ranked    []*processRow       // a buffer for pickBusy and Top
	buf       []byte              // buffer for the files of a process
	dirBuf    []byte              // buffer for the entries of /proc
	scans     uint64              // calls of Scan so far
	openFiles int                 // stat files that are open
	io        ioAccess
}

// processRow is the entry of one process in the table.
type processRow struct {
	Process
	stat       scan.File
	isOpen     bool   // stat is open
	lastScan   uint64 // the last Scan that found it
	command    string
	hasCommand bool // command was read
}

// ioAccess finds out whether this process may read the I/O counters of other processes, which
// requires being root or their owner. If the first ioTries attempts are all denied, the table stops
// trying.
type ioAccess struct{ tried, denied int }

const ioTries = 20

func (a ioAccess) refused() bool { return a.tried >= ioTries && a.denied == a.tried }

// NewProcessTable returns a table for the tree at proc, usually "/proc".
func NewProcessTable(proc string) *ProcessTable {
	return &ProcessTable{proc: proc, rows: map[int]*processRow{}, buf: make([]byte, 4096), dirBuf: make([]byte, 32<<10)}
}

// Scan reads every process and selects the busiest for Refresh. The time now is in seconds on any
// monotonic clock.
func (t *ProcessTable) Scan(now float64) error {
	if !t.dirOpen {
		dir, err := scan.Open(t.proc)
		if err != nil {
			return err
		}
		t.dir, t.dirOpen = dir, true
	}
	t.scans++
	if err := scan.NumericEntries(t.dir, t.dirBuf, func(pid int) { t.readProcess(pid, now) }); err != nil {
		t.dir.Close()
		t.dirOpen = false
		return err
	}
	for pid, r := range t.rows {
		if r.lastScan != t.scans {
			t.removeRow(pid, r)
		}
	}
	t.pickBusy()
	return nil
}

// readProcess reads one process.
func (t *ProcessTable) readProcess(pid int, now float64) {
	r := t.rows[pid]
	if r == nil {
		if len(t.rows) >= maxProcesses {
			return
		}
		r = &processRow{}
		t.rows[pid] = r
	}
	if !t.readStat(pid, r, now) {
		return // the process has exited, and Scan removes it
	}
	r.lastScan = t.scans
	t.readIO(r, now)
}

// readStat updates a row, including the CPU usage since the previous read. It returns false if the
// process has exited.
func (t *ProcessTable) readStat(pid int, r *processRow, now float64) bool {
	if !r.isOpen {
		f, err := scan.Open(t.path(pid, "stat"))
		if err != nil {
			return false
		}
		r.stat, r.isOpen = f, true
		t.openFiles++
		if t.openFiles > maxOpenProcesses {
			defer t.closeRow(r)
		}
	}
	oldTicks, oldStart := r.ticks, r.startTicks
	buf, data, err := r.stat.ReadAll(t.buf)
	t.buf = buf
	if err != nil || !parseProcess(data, &r.Process) {
		t.closeRow(r) // the PID may belong to another process now
		return false
	}
	r.CPU = 0
	if r.startTicks != oldStart { // another process with the same PID
		r.command, r.hasCommand = "", false
		r.Read, r.Write = 0, 0
		r.ioReadAt = 0
	} else if span := now - r.ticksReadAt; r.ticksReadAt > 0 && span > 0 && r.ticks >= oldTicks {
		r.CPU = float64(r.ticks-oldTicks) / UserHZ / span
	}
	r.ticksReadAt = now
	return true
}

// readIO updates the bytes that a process read and wrote.
func (t *ProcessTable) readIO(r *processRow, now float64) {
	if t.io.refused() || r.Parent == kthreaddPID || r.PID == kthreaddPID {
		return
	}
	probing := t.io.tried < ioTries
	if probing {
		t.io.tried++
	}
	f, err := scan.Open(t.path(r.PID, "io"))
	var data []byte
	if err == nil {
		t.buf, data, err = f.ReadAll(t.buf)
		f.Close()
	}
	if err != nil {
		if probing {
			t.io.denied++
		}
		return
	}
	in, out := parseProcessIO(data)
	r.Read, r.Write = 0, 0
	if span := now - r.ioReadAt; r.ioReadAt > 0 && span > 0 && in >= r.bytesRead && out >= r.bytesWritten {
		r.Read, r.Write = float64(in-r.bytesRead)/span, float64(out-r.bytesWritten)/span
	}
	r.bytesRead, r.bytesWritten = in, out
	r.ioReadAt = now
}

func (t *ProcessTable) path(pid int, file string) string {
	return t.proc + "/" + strconv.Itoa(pid) + "/" + file
}

func (t *ProcessTable) closeRow(r *processRow) {
	if r.isOpen {
		r.stat.Close()
		r.isOpen = false
		t.openFiles--
	}
}

func (t *ProcessTable) removeRow(pid int, r *processRow) {
	t.closeRow(r)
	delete(t.rows, pid)
}

// byCPU sorts the busiest process first. The PID makes the order unique.
func byCPU(a, b *processRow) int {
	return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(b.RSS, a.RSS), cmp.Compare(a.PID, b.PID))
}

func byMemory(a, b *processRow) int {
	return cmp.Or(cmp.Compare(b.RSS, a.RSS), cmp.Compare(a.PID, b.PID))
}

func byIO(a, b *processRow) int {
	return cmp.Or(cmp.Compare(b.Read+b.Write, a.Read+a.Write), cmp.Compare(a.PID, b.PID))
}

func (t *ProcessTable) pickBusy() {
	t.ranked = t.ranked[:0]
	for _, r := range t.rows {
		t.ranked = append(t.ranked, r)
	}
	slices.SortFunc(t.ranked, byCPU)
	t.busy = append(t.busy[:0], t.ranked[:min(len(t.ranked), busyCount)]...)
}

// Refresh reads the busiest processes of the last Scan again. It allocates nothing.
func (t *ProcessTable) Refresh(now float64) {
	for _, r := range t.busy {
		if t.rows[r.PID] == r && !t.readStat(r.PID, r, now) {
			t.removeRow(r.PID, r)
		}
	}
}

// Count returns the number of processes at the last Scan.
func (t *ProcessTable) Count() int { return len(t.rows) }

// Warnings describes what cannot be read.
func (t *ProcessTable) Warnings() []string {
	if t.io.refused() {
		return []string{t.proc + "/<pid>/io cannot be read: no per-process I/O metrics; run as root or, in a container, with --user=0 --cap-add=SYS_PTRACE"}
	}
	return nil
}

// Close closes the open files. The table may be used again.
func (t *ProcessTable) Close() {
	for pid, r := range t.rows {
		t.removeRow(pid, r)
	}
	t.busy, t.ranked = nil, nil
	if t.dirOpen {
		t.dir.Close()
		t.dirOpen = false
	}
}
