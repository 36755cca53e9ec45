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
			buf, data, err = f.ReadAll(buf)
			// The stack is one of the last mappings, and VmFlags is the last line of each mapping.
			complete := len(data) >= 8<<10 && bytes.Contains(data, []byte("[stack]")) && bytes.Contains(data[len(data)-200:], []byte("VmFlags:"))
			if err != nil || !complete {
				t.Errorf("buffer of %d: %d bytes, %v", size, len(data), err)
			}
		}
	}
}
