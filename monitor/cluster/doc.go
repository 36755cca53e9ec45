// Package cluster describes the cluster that a monitor watches: its state at one moment, the events
// between two states, a verdict on its health, and the problems that cause its alerts. The
// functions are pure, and none of them reads a clock.
//
//	result of a poll ──Merge(old, next)──► state ──Events(old, state)──► Log
//	                                         ├────VerdictOf─────► OK, DEGRADED or DOWN, and why
//	                                         ├────Problems──────► alerts grouped by cause ──► PastLog
//	                                         └────Record────────► series
//
// A poll sees only the processes that respond. Merge therefore carries the missing components
// (nodes, stores, proxies, counters and hosts) over from the previous state and marks them as
// dead, so that a crashed node is reported instead of silently disappearing.
package cluster
