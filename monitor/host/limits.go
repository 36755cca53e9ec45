package host

import (
	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// Limits holds the usage and the size of kernel tables that can fill up.
type Limits struct {
	Files, FilesMax         uint64 // /proc/sys/fs/file-nr
	Conntrack, ConntrackMax uint64 // 0 if connection tracking is not loaded
	Entropy                 uint64 // bits
}

// ParseFiles reads /proc/sys/fs/file-nr: allocated, free and maximum.
func ParseFiles(b []byte) (allocated, maximum uint64) {
	allocated, b = scan.NextNumber(b)
	_, b = scan.NextNumber(b)
	line, _ := scan.Line(b)
	maximum, _ = scan.NextNumber(line)
	return allocated, maximum
}

// Clock is the synchronization state of the kernel's clock, from adjtimex(2).
type Clock struct {
	Known     bool
	Synced    bool
	Offset    float64 // seconds by which the clock is being corrected
	MaxError  float64 // seconds
	Estimated float64 // estimated error, seconds
}

// recordLimits records the use of kernel tables and the state of the clock.
func recordLimits(r *series.Recorder, now *Sample) {
	l, c := &now.Limits, &now.Clock
	r.Put(float64(l.Files), "fd.open")
	r.Put(series.Percent(float64(l.Files), float64(l.FilesMax)), "fd.share")
	if l.ConntrackMax > 0 {
		r.Put(float64(l.Conntrack), "conntrack.entries")
		r.Put(series.Percent(float64(l.Conntrack), float64(l.ConntrackMax)), "conntrack.share")
	}
	if c.Known {
		r.Put(1000*c.Offset, "clock.offset")
		r.Put(series.Bool(c.Synced), "clock.synced")
	}
}
