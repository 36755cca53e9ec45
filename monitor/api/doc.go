// Package api serves a monitor's page, and its data as JSON, CSV and text.
// docs/monitoring.md describes it for users.
//
//	/                    the page; plain text for curl and Accept: text/plain
//	/api/v1/stream       Server-Sent Events: "hello" with the recent history, then a tick every second
//	/api/v1/now          newest value of each series        ?name=cpu.*,mem.used
//	/api/v1/series       values of a range of time          ?name=&from=-300&to=0&step=|points=&minmax=1&format=csv
//	/api/v1/names        names of the series                ?name=disk.*&from=
//	/api/v1/cluster      cluster.State
//	/api/v1/verdict      cluster.Verdict
//	/api/v1/events       []cluster.Event, oldest first      ?since=ID&limit=&format=csv
//	/api/v1/alerts       raised alerts, silences, rules
//	/api/v1/details      state.Details: processes, file systems, containers, inventory, warnings
//	/api/v1/host         cluster.Host: summary of this machine
//	/api/v1/sockets      TCP connections by state, counted on request
//	/api/v1/requests     []Request: recent failed, retried or slow requests
//	/api/v1/slow         []SlowCommand of all stores
//	/api/v1/keys         KeySizes: the largest keys by type
//	/api/v1/log          LogLines: the last lines of a process  ?of=NAME
//	/api/v1/troubles     []cluster.Event: warnings and errors from the logs of all nodes
//	/api/v1/uptime       []Uptime
//	/api/v1/status       status of the monitor itself
//
// With ?node=NAME, the request is forwarded to that node's monitor, so that one address is enough
// to see every host. Routes that change something are disabled by default and require the secret:
//
//	POST   /api/v1/silences           alert.Silence
//	DELETE /api/v1/silences?id=
//	POST   /api/v1/notes              {"text": "deployed 1.4"}
//	POST   /api/v1/backends/drain     {"backend": NAME, "drain": true}
//	POST   /api/v1/backends/weight    {"backend": NAME, "weight": 3}
//
// Times are either RFC 3339 strings or unix seconds. Values of from and to that are zero or
// negative are relative to the newest sample. Gaps in a series are null.
//
// The stream has two forms. By default, each tick carries the complete state of the cluster. With
// ?parts=1, which the page uses, ticks carry only the changes; delta.go explains how.
//
// The page is one HTML document, one ES module and one style sheet, written without a build
// step. It loads nothing from other origins. Names that users chose are always set as text,
// never as markup.
package api
