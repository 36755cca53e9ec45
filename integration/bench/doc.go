// Command bench measures pingd, and the systems that it is compared with, as real
// processes on this machine. Figures depend on the machine: bench therefore describes it,
// runs the compared systems in turn within the same minutes, and prints ratios.
//
//	go run ./integration/bench load http://127.0.0.1:8080/      visits: lost, twice, gaps
//	go run ./integration/bench load --cluster --fault=kill-leader
//	go run ./integration/bench store                            group commit beside etcd and Redis
//	go run ./integration/bench idle                             CPU of an idle cluster, beside etcd and Redis
//	go run ./integration/bench commands                         CPU of an operation of each group beside Redis
//	go run ./integration/bench failover                         gaps beside Redis Sentinel
//	go run ./integration/bench clients                          the same, as six client libraries see it
//	go run ./integration/bench vip                              how an address moves, beside keepalived
//	go run ./integration/bench direct                           direct return compared with proxying
//	go run ./integration/bench tutorial                         the whole stack beside the usual one
//	go run ./integration/bench soak --for=1h                    under load and faults: does anything grow
//	go run ./integration/bench path                             durable visits beside HAProxy before a constant
//	go run ./integration/bench proxy                            CPU per request beside HAProxy, nginx, Caddy
//	go run ./integration/bench monitor                          CPU, memory and page beside netdata and node_exporter
//	go run ./integration/bench conformance                      HTTP/1.1 demands, the same proxies
//
// Each subcommand has the files that begin with its name. They share
//
//	session*   flags, output, log, the pingd binary, processes, waits
//	machine    what the figures were measured on
//	stack*     a whole stack under load and faults (soak, tutorial)
//	table      tables, JSON, numbers
//
// and package loadgen, which generates the load.
//
// Without the build tag e2e, the command only starts itself again with that tag (launch.go).
//
// Everything listens on loopback addresses or in network namespaces only and ends with the command.
package main
