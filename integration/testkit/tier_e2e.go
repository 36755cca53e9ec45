//go:build e2e

package testkit

// E2E reports whether the tests were built with the tag e2e.
const E2E = true
