package host

import (
	"bytes"
	"os"

	"pingd/monitor/host/scan"
)

var pageSize = uint64(os.Getpagesize())

// Process describes a process. On Linux the values come from /proc/<pid>/stat and /proc/<pid>/io
// (proc(5)).
type Process struct {
	PID     int    `json:"pid"`
	Parent  int    `json:"parent"`
	Name    string `json:"name"`
	State   string `json:"state"` // one letter: R S D Z T I
	Threads int    `json:"threads"`
	RSS     uint64 `json:"rss"` // bytes
	// CPU is the number of cores used between the last two reads: 2.0 is two whole cores.
	CPU float64 `json:"cpu"`
	// Read and Write are the bytes per second read from and written to disks, or 0 if they are
	// unknown.
	Read    float64 `json:"read"`
	Write   float64 `json:"write"`
	Command string  `json:"command,omitempty"` // set by Top
	Own     bool    `json:"own,omitempty"`     // the process is a pingd
	// Partial is set if Threads, Read, Write and Command were not measured.
	Partial bool `json:"partial,omitempty"`

	ticks                   uint64  // the total CPU time
	startTicks              uint64  // the start time since boot, which reveals a reused PID
	ticksReadAt             float64 // when ticks was read, in seconds
	bytesRead, bytesWritten uint64
	ioReadAt                float64 // when the byte counts were read; 0 if never
}

// These are positions in /proc/<pid>/stat, counted from the first field after the name.
const (
	statState      = 1
	statParent     = 2
	statUserTime   = 12
	statSystemTime = 13
	statThreads    = 18
	statStartTime  = 20
	statRSS        = 22
)

// parseProcess parses /proc/<pid>/stat into p and reports whether the text is valid. The name is in
// parentheses and may contain any bytes, even ") 1 (", so the fields are counted from the last
// closing parenthesis.
func parseProcess(b []byte, p *Process) bool {
	from, to := bytes.IndexByte(b, '('), bytes.LastIndexByte(b, ')')
	if from < 0 || to < from {
		return false
	}
	p.PID = parseInt(b)
	p.Name = scan.ReuseString(p.Name, b[from+1:to])
	rest, n := b[to+1:], 0
	for {
		var f []byte
		f, rest = scan.Field(rest)
		if len(f) == 0 {
			return n >= statRSS
		}
		n++
		switch n {
		case statState:
			p.State = scan.ReuseString(p.State, f)
		case statParent:
			p.Parent = parseInt(f)
		case statUserTime:
			p.ticks = scan.Number(f)
		case statSystemTime:
			p.ticks += scan.Number(f)
		case statThreads:
			p.Threads = parseInt(f)
		case statStartTime:
			p.startTicks = scan.Number(f)
		case statRSS:
			p.RSS = scan.Number(f) * pageSize
		}
	}
}

// parseInt parses a number, limited so that it fits in an int on every platform.
func parseInt(b []byte) int { return int(min(scan.Number(b), 1<<30)) }

// parseProcessIO parses /proc/<pid>/io. It returns the bytes that were transferred to and from
// devices, which excludes reads from the page cache.
func parseProcessIO(b []byte) (read, written uint64) {
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		key, rest := scan.Field(line)
		switch string(key) {
		case "read_bytes:":
			read, _ = scan.NextNumber(rest)
		case "write_bytes:":
			written, _ = scan.NextNumber(rest)
		}
	}
	return read, written
}
