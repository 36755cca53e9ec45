//go:build !linux

package logstore

import "os"

// syncData is a full sync: on macOS no other reaches the disk itself.
func syncData(f *os.File) error { return f.Sync() }
