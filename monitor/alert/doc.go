// Package alert evaluates alert rules over time series. It is pure: the caller passes in the time
// and the series, and gets back the alerts that have changed.
//
// A rule is one line:
//
//	name: series [avg|min|max|sum WINDOW] [warn OP LEVEL [clear LEVEL] [if CONDITION]] [crit ...]
//	      [for TIME] [down TIME] [quiet]
//
//	10min_cpu_usage: cpu.busy avg 10m warn > 85 clear 75 crit > 95 clear 85 down 15m
//	disk_space_usage: space.*.used warn > 90 clear 80 crit > 98 clear 90 for 1m
//	oom_kill: off
//
// The series may contain one "*". Every series that matches is then watched separately, and
// the part that matches the star is the subject of its alert.
//
// A threshold with "if" applies only while another series is beyond a value, as in
// "if space.*.avail < 5e9". The alerts of a quiet rule are shown, but no notification is sent.
//
// An alert is raised when its value has been beyond the threshold (LEVEL) for the time given by
// "for". It is cleared when the value has been within the clear threshold for the time given by
// "down". To damp flapping, the "down" time grows by half, up to an hour, whenever the alert
// returns within an hour.
//
//	     beyond the threshold for "for"
//	clear ────────────────────────────► raised ──► Change, sent by package notify
//	  ▲                                   │
//	  └── within the clear threshold for "down"
package alert
