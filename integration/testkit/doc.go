// Package testkit is what tests of all packages share: fake time with a simulated network, waiting
// for conditions, ports, and the programs that end-to-end tests need. It imports no package of the
// product.
//
// Tests are in three tiers (docs/development.md):
//
//   - Without a build tag, a test needs only Go and does not depend on real time. A test with
//     goroutines, timers or connections runs in Simulate.
//   - With the tag e2e, a test may use real sockets, processes and other programs. It waits for
//     events, asserts no duration, and fails if a program is missing.
//   - With the tag deep, a test may run for long and measure durations.
//
// The packages below this one:
//
//	simnet      a TCP network in memory that can fail
//	simdisk     files in memory that lose unsynced data in a power cut
//	simhttp     HTTP servers and clients on the network of a test
//	procs       real processes, clusters of pingd, network namespaces and loop disks
//	thirdparty  Redis, etcd, HAProxy, nginx and other peers as processes
//	respclient  a Redis client that shares no code with the product
package testkit
