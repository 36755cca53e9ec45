package node

import (
	"os"
	"path/filepath"
	"testing"
)

// runQueueWait adds up how long the threads have waited for a CPU, which is the second number in
// each thread's schedstat file. It skips malformed files.
func TestRunQueueWait(t *testing.T) {
	dir := t.TempDir()
	for thread, text := range map[string]string{"1": "5 1000 3\n", "2": "7 20 1\n", "3": "0 0 0", "4": "", "5": "x"} {
		if err := os.MkdirAll(filepath.Join(dir, thread), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, thread, "schedstat"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if waited := runQueueWait(dir); waited != 1020 {
		t.Errorf("waited %d ns", waited)
	}
	if waited := runQueueWait(filepath.Join(dir, "missing")); waited != 0 {
		t.Errorf("without the files: %d ns", waited)
	}
}
