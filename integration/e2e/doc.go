// Package e2e tests the built binary as real processes, containers and clusters under faults, next
// to the real programs that it works with. Its tests need the build tag e2e; upgrades from released
// versions and long runs of random faults need the tag deep as well.
//
// A pingd process runs some of the roles store, proxy, counter and monitor. A store is a node of
// the Raft-replicated store that speaks the Redis protocol. A visit is an HTTP request to the
// counter, which responds with the new count, so a lost or repeated write shows in the numbers. The
// store's command "ONCE token lifetime command" runs a command only once for each token, which
// makes retries safe. The error UNCERTAIN means that a write may or may not have been applied.
//
// The tests share this harness:
//
//   - A lab (procs.Lab) owns the directories, ports and processes of a test.
//   - startSingle(t, lab, name, roles, flags...) starts one pingd and returns the addresses of its
//     listeners. The admin listener serves /status, /metrics and /readyz.
//   - procs.StartCluster starts several. WaitHealthy waits for the cluster and returns its leader.
//   - mustRun and runPingd run a subcommand of pingd, and redisCLI runs redis-cli.
//   - procs.LAN simulates machines with namespaces. The first has the address 10.0.0.1, and so on.
//   - testkit.Await retries a function until it returns nil, and fails the test after
//     testkit.Patience. testkit.Need(t, program, debianPackage) fails the test if a program is
//     missing.
package e2e
