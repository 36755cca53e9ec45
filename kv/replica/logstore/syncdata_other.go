//go:build !linux

package logstore

import "os"

// syncData does a full sync, because on macOS nothing less flushes the disk's cache.
func syncData(f *os.File) error { return f.Sync() }
