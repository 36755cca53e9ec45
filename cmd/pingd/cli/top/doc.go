// Package top implements "pingd top", a terminal version of the monitor page. It shows the health
// of the cluster, its leader and the latest event, followed by tables of stores, backends, hosts
// and processes.
//
//	monitor API ── Client.Fetch ──► Snapshot ── Lines ──► styled text ──► a terminal or a pipe
//	               (every second)               (pure)
//
// The "verdict" is the monitor's one-line summary of whether clients are being served.
package top
