// Package monitor watches a host and the cluster that the host belongs to. Its web page shows
// whether the cluster is healthy, which node is the leader, and what happened recently.
//
//	host: every second ──────┐                 ┌─► api: page, JSON, CSV, SSE, text
//	                         ├─► history ──────┤
//	cluster: every second ───┘    │    │ disk   └─► export: Prometheus
//	                              ▼    ▼
//	                            alert ─► notify: webhook, Slack, mail
//
// A Monitor samples its host at the start of each second and polls the cluster half a second later.
// It records both as time series (package series) in memory and on disk (package history). It
// derives events from the changes (package cluster), evaluates the alert rules (package alert) and
// serves the results (package api). Package state holds the current values.
//
// The following terms are used throughout. A tick is the work that the sampling goroutine does once
// a second. An alert is a rule that is raised for one series. A problem is a group of alerts with
// one cause, and is the unit that people are notified of. The verdict is the one-word health of the
// whole cluster, such as OK or Down. An event is a line on the page's timeline, and a note is an
// event that a user wrote. A silence suppresses notifications for a while.
//
// Every monitor of a cluster records the same cluster series, so no monitor is a single point of
// failure. A monitor that has missed some seconds rebuilds them from the statuses that each process
// keeps (Config.Past), and copies older history from another monitor (Config.Peer). Every monitor
// also raises the same cluster alerts, but only the live monitor whose name sorts first sends
// notifications about them. Each monitor sends the notifications about its own host.
//
// Monitor is also a prometheus.Collector that uses the names of node_exporter and cAdvisor
// for host and containers.
package monitor
