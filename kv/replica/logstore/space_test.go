package logstore

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

// A write error gets a hint if the disk is failing, and stays unchanged if the cause is unknown.
func TestSpaceError(t *testing.T) {
	cause := errors.New("segment is sealed")
	if err := explainWriteError(t.TempDir(), nil); err != nil {
		t.Errorf("without an error: %v", err)
	}
	if err := explainWriteError("/no such directory", cause); !errors.Is(err, cause) || strings.Contains(err.Error(), "hint") {
		t.Errorf("unknown disk: %v", err)
	}
	for _, failure := range []error{syscall.EIO, syscall.EROFS} {
		if err := explainWriteError("/data", failure); !errors.Is(err, failure) || !strings.Contains(err.Error(), "disk fails: dmesg") {
			t.Errorf("failing disk: %v", err)
		}
	}
}
