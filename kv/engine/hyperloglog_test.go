package engine

import (
	"strings"
	"testing"
)

// For any string with a HyperLogLog header, commands must either work or reply with an error.
func FuzzHyperloglog(f *testing.F) {
	// The seeds have a header of 16 bytes. Their registers are: sparse and all zero, sparse with
	// one register set, and dense and all zero.
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f\xff"))
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x43\xff\x88\x7b\xfe"))
	f.Add(append(hllNew(hllDense), make([]byte, hllDenseSize-hllHeaderSize)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		e := New(Options{})
		applyAtMillis(e, 1, "SET", "h", string(b))
		for _, line := range []string{"PFCOUNT h", "PFDEBUG DECODE h", "PFADD h a b c", "PFCOUNT h h", "PFMERGE h h", "PFDEBUG GETREG h"} {
			if got := applyAtMillis(e, 1, strings.Fields(line)...); got == "" {
				t.Fatalf("%s has no reply", line)
			}
		}
	})
}

// PFSELFTEST checks that the encoded registers agree with plain ones, and that the estimate is
// close to the true count.
func TestHyperloglogSelfTest(t *testing.T) {
	if got := applyAtMillis(New(Options{}), 1, "PFSELFTEST"); got != "+OK\r\n" {
		t.Error(got)
	}
}
