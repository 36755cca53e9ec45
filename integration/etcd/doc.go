// Package etcd tests etcd's API of the built binary, on clusters of three real processes. Its tests
// need the build tag e2e. Large sizes, long waits, the comparison with the current release of etcd
// and the upgrade from the released pingd need the tag deep as well.
//
// There are three kinds of tests:
//
//   - The differential test sends the same seeded random requests to a real etcd and to pingd, and
//     compares the responses (differential_test.go). pingd follows the current release of etcd.
//     differences_test.go names everything that the comparison tolerates.
//   - Real clients, etcdctl and the Go client, do their usual work, also while nodes fail and while
//     another client exceeds a limit.
//   - The guide docs/patroni.md is followed on simulated machines, which then lose their power.
//
// Clients connect to a follower unless a test says otherwise, because a follower has the most to
// get wrong: it forwards writes, and its own data lags behind the responses that it passes on.
package etcd
