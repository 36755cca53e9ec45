// Command pingd is a highly available web stack in one binary: proxy, visit
// counter, replicated Redis-compatible store, Sentinel and monitor.
//
// The packages below this directory turn a command line into a running program:
//
//   - config reads and validates flags, environment variables and the configuration file.
//   - cli runs a subcommand, such as "pingd status". Without a subcommand it calls node.
//   - node is the daemon. It binds the listeners, starts the roles and stops them in order.
//   - importer converts the configuration files of other programs for "pingd import".
//   - buildinfo identifies the binary, and timerslack reduces the daemon's timer wakeups.
//
// Package cli may import node, but node never imports cli.
package main
