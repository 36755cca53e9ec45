package engine

import (
	"strings"
	"testing"
)

// For any string with a HyperLogLog header, commands must either work or reply with an error.
func FuzzHyperloglog(f *testing.F) {
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f\xff"))
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x43\xff\x88\x7b\xfe"))
	f.Add(append(hllNew(hllDense), make([]byte, hllDenseSize-hllHeaderSize)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		e := New(Options{})
		applyAt(e, 1, "SET", "h", string(b))
		for _, line := range []string{"PFCOUNT h", "PFDEBUG DECODE h", "PFADD h a b c", "PFCOUNT h h", "PFMERGE h h", "PFDEBUG GETREG h"} {
			if got := applyAt(e, 1, strings.Fields(line)...); got == "" {
				t.Fatalf("%s has no reply", line)
			}
		}
	})
}

func TestHyperloglogSelfTest(t *testing.T) {
	if got := applyAt(New(Options{}), 1, "PFSELFTEST"); got != "+OK\r\n" {
		t.Error(got)
	}
}
