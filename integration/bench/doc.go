// Command bench measures pingd and comparable systems as real processes on this machine. Absolute
// results depend on the machine, so bench describes the machine, alternates between the systems
// within one run, and prints ratios.
//
//	go run ./integration/bench load http://127.0.0.1:8080/      lost and duplicate visits, pauses in service
//	go run ./integration/bench load --cluster --fault=kill-leader
//	go run ./integration/bench store                            write throughput, compared with etcd and Redis
//	go run ./integration/bench commit                           syncs and bytes per write, in the same systems
//	go run ./integration/bench idle                             CPU of an idle cluster, in the same systems
//	go run ./integration/bench etcd                             etcd's API: puts, gets, watches and memory
//	go run ./integration/bench commands                         CPU per command, compared with Redis
//	go run ./integration/bench memory                           memory per key, compared with Redis
//	go run ./integration/bench failover                         pause in writes, compared with Redis Sentinel
//	go run ./integration/bench clients                          failover as six client libraries see it
//	go run ./integration/bench starved                          spurious elections on an overloaded machine
//	go run ./integration/bench vip                              address failover, compared with keepalived
//	go run ./integration/bench direct                           direct return, compared with proxying
//	go run ./integration/bench tutorial                         pingd, compared with a stack of separate programs
//	go run ./integration/bench soak --for=1h                    resource leaks under load and faults
//	go run ./integration/bench path                             durable visits, compared with static responses
//	go run ./integration/bench proxy                            CPU per request, compared with HAProxy, nginx, Caddy
//	go run ./integration/bench conformance                      HTTP/1.1 requirements that these proxies meet
//	go run ./integration/bench growth                           cost of many backends, certificates and nodes
//	go run ./integration/bench monitor                          monitoring cost, compared with netdata, node_exporter
//
// A visit is one HTTP request to the visit counter, which responds with the new count. A gap is the
// longest time in which no write or visit was acknowledged. A shape is a pattern of load, such as
// the number of clients and their pipeline depth. A round is one measurement of one system; the
// results of several rounds are reduced to their median. A lab (procs.Lab) owns the directories,
// ports and processes of a run.
//
// Lost writes are found by counting. Every increment returns a number, and afterwards the numbers
// that the clients received are compared with the counter's final value. An increment is lost if
// its number was acknowledged twice or exceeds the final value. An increment is unclaimed if it was
// counted although no client received its number.
//
// Each subcommand is a struct whose fields are its flags. The parser, kong, calls the struct's
// Validate method and then its Run method, whose parameter env holds what all subcommands share.
//
// Each subcommand is implemented in the files that begin with its name. Package loadgen generates
// the load, and these files are shared:
//
//	session*   common flags, output, the pingd binary, processes and timeouts
//	machine    the description of the machine
//	stack*     a complete web stack under load and faults (for soak and tutorial)
//	table      formatting of tables, JSON and numbers
//
// Without the build tag e2e, the command only runs itself again with that tag (see launch.go).
//
// All processes listen only on loopback addresses or in network namespaces, and they exit with the
// command.
package main
