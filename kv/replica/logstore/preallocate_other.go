//go:build !linux

package logstore

// preallocate does nothing: only Linux has fallocate.
func preallocate(string) {}
