package host

import (
	"bytes"
	"os"

	"pingd/monitor/host/scan"
)

var pageSize = uint64(os.Getpagesize())

// Process is a process with values of /proc/<pid>/stat and /proc/<pid>/io (proc(5)).
type Process struct {
	PID     int    `json:"pid"`
	Parent  int    `json:"parent"`
	Name    string `json:"name"`
	State   string `json:"state"` // one letter: R S D Z T I
	Threads int    `json:"threads"`
	RSS     uint64 `json:"rss"` // bytes
	// CPU is the number of cores used between the last two reads: 2.0 is two whole cores.
	CPU float64 `json:"cpu"`
	// Read and Write are bytes a second from and to disks; 0 if they cannot be read.
	Read    float64 `json:"read"`
	Write   float64 `json:"write"`
	Command string  `json:"command,omitempty"` // set by Top
	Own     bool    `json:"own,omitempty"`     // it is a pingd
	// Partial is set if Threads, Read, Write and Command were not measured.
	Partial bool `json:"partial,omitempty"`

	ticks, start uint64
	seen         float64 // time at which ticks was read, in seconds
	in, out      uint64  // bytes read and written
	ioSeen       float64 // time at which they were read; 0: never
}

// parseProcess reads /proc/<pid>/stat into p and reports whether it is valid. The name is
// in parentheses and may contain any byte, even ") 1 (": fields are counted from the last
// closing parenthesis.
func parseProcess(b []byte, p *Process) bool {
	from, to := bytes.IndexByte(b, '('), bytes.LastIndexByte(b, ')')
	if from < 0 || to < from {
		return false
	}
	p.PID = parseInt(b)
	p.Name = scan.Keep(p.Name, b[from+1:to])
	rest, n := b[to+1:], 0
	for {
		var f []byte
		if f, rest = scan.Field(rest); len(f) == 0 {
			return n > 21
		}
		n++
		switch n {
		case 1:
			p.State = scan.Keep(p.State, f)
		case 2:
			p.Parent = parseInt(f)
		case 12:
			p.ticks = scan.Number(f)
		case 13:
			p.ticks += scan.Number(f)
		case 18:
			p.Threads = parseInt(f)
		case 20:
			p.start = scan.Number(f)
		case 22:
			p.RSS = scan.Number(f) * pageSize
		}
	}
}

func parseInt(b []byte) int { return int(min(scan.Number(b), 1<<30)) }

// parseProcessIO reads /proc/<pid>/io: bytes that went to and from devices, not those
// served by the page cache.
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
