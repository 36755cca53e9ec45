//go:build e2e

package scan

import (
	"bytes"
	"testing"
)

// The kernel returns a long file one page at a time, regardless of the size of the buffer.
func TestWholeFileOfProc(t *testing.T) {
	f, err := Open("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, size := range []int{100, 64 << 10} {
		buf := make([]byte, size)
		for range 2 {
			var data []byte
			if buf, data, err = f.ReadAll(buf); err != nil || len(data) < 8<<10 || !bytes.Contains(data, []byte("[stack]")) || !bytes.Contains(data[len(data)-200:], []byte("VmFlags:")) {
				t.Errorf("buffer of %d: %d bytes, %v", size, len(data), err)
			}
		}
	}
}
