package logstore

import (
	"errors"
	"strings"
	"testing"
)

// raft-wal reports a full disk as "segment is sealed". The error must name the real cause.
func TestSpaceErrorOnFullDisk(t *testing.T) {
	cause := errors.New("segment is sealed")
	// The kernel reports no free blocks for /proc.
	err := explainWriteError("/proc", cause)
	if !errors.Is(err, cause) || !strings.Contains(err.Error(), "has 0 MiB free") || !strings.Contains(err.Error(), "\nhint: ") {
		t.Errorf("full disk: %v", err)
	}
}
