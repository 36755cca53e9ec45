// Package state holds the current knowledge of a monitor. The sampling and polling goroutines write
// it, and the API reads it. The lock is held only while values are copied, and a value that has
// been returned is never modified.
package state
