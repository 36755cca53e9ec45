//go:build e2e

package main

import (
	"strings"
	"testing"
)

// The description of the machine has plausible values. Jitter is the ratio of a slow run of a
// computation to the fastest run, so it is at least 1.
func TestMachine(t *testing.T) {
	m, err := inspectMachine(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if m.Cores < 1 || m.SyncMS <= 0 || m.Jitter < 1 || !strings.Contains(m.String(), " cores, Linux ") {
		t.Errorf("machine %+v: %s", m, m)
	}
}
