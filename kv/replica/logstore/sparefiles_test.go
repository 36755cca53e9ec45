package logstore

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// The log continues with its next segment while the process has no free file descriptor.
func TestNextSegmentWithoutDescriptors(t *testing.T) {
	dir := t.TempDir()
	w, err := openWAL(dir, hclog.NewNullLogger(), 64<<10)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var old syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old))
	low := old
	low.Cur = 200
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &low))
	defer func() { must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)) }()
	taken := 0
	for {
		f, err := os.Open(os.DevNull)
		if err != nil {
			break
		}
		defer f.Close()
		taken++
	}
	if taken == 0 || taken > 200 {
		t.Fatalf("took %d descriptors", taken)
	}
	// Write three segments. Each keeps a file open until the log is compacted.
	for i := uint64(1); i <= 30; i++ {
		if err := w.StoreLogs(entries(i, i, strings.Repeat("x", 8<<10))); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
}
