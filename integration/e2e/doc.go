// Package e2e tests the built binary as real processes, containers and clusters under faults, next to
// the real programs that it works with. Its tests need the build tag e2e; upgrades from released
// versions and long runs of random faults need the tag deep as well.
package e2e
