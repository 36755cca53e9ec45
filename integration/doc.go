// Package integration holds the tests of the project as a whole: a smoke test of the real binary, and
// checks of the documents, of the imports between packages and of the rules for tests. With the build
// tag e2e it also runs the end-to-end tests that are inside other packages.
package integration
