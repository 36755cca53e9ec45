//go:build !deep

package testkit

// Deep reports whether the tests were built with the tag deep.
const Deep = false
