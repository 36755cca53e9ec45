//go:build !linux

package logstore

// fileIdentity returns "", because copies of a file are recognized only on Linux.
func fileIdentity(string) string { return "" }
