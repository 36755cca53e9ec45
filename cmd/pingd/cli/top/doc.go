// Package top implements "pingd top", a terminal version of the monitor page. It shows the health
// of the cluster, its leader and the latest event, followed by tables of stores, backends, hosts
// and processes.
//
//	monitor API ── Client.Fetch ──► Snapshot ── Lines ──► styled text ──► a terminal or a pipe
//	               (every second)               (pure)
//
// The "verdict" is the monitor's one-line summary of whether clients are being served. A "series"
// is a measurement over time with a name such as "cpu.busy", whose value is NaN if it was not
// measured. The output is made of lines, and a line of spans; a Span literal is a text and its
// style. In the header of a table, a trailing space marks a left-aligned column.
package top
