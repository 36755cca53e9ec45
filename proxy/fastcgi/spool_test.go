package fastcgi

import (
	"bytes"
	"errors"
	"testing"
)

// A spool keeps a request body in a temporary file once it reaches maxSpoolMemory. All spools share
// one limit for their files, and release their part of it when they are closed.
func TestSpoolLimit(t *testing.T) { // not parallel, because the limit applies to the entire process
	before := spooledTotal.Load()
	var s, other spool
	part := bytes.Repeat([]byte("x"), maxSpoolMemory)
	for range 3 {
		if err := s.add(part); err != nil {
			t.Fatal(err)
		}
	}
	if got := spooledTotal.Load() - before; got != 3*maxSpoolMemory {
		t.Errorf("%d bytes are stored", got)
	}
	// Pretend that other requests have used up all room except for one part.
	others := maxSpooledTotal - maxSpoolMemory - spooledTotal.Load()
	spooledTotal.Add(others)
	if err := other.add(part); err != nil {
		t.Error(err)
	}
	if err := other.add(part); !errors.Is(err, errSpoolFull) {
		t.Errorf("beyond the limit: %v", err)
	}
	spooledTotal.Add(-others)
	s.close()
	s.close()
	other.close()
	if got := spooledTotal.Load(); got != before {
		t.Errorf("%d bytes are stored after the end", got-before)
	}
}
