//go:build e2e

package host

import (
	"testing"
	"time"
)

// The real /proc and /sys give a plausible sample. Allocations are tested with fixed files, in
// TestSampleAllocations, because a real sample allocates whenever a cgroup or an interface appears.
func TestThisMachine(t *testing.T) {
	s := NewSampler("/proc", "/sys")
	defer s.Close()
	var a Sample
	s.Read(time.Now(), &a)
	if a.Stat.Total.Total() == 0 {
		t.Fatal("the sample has no CPU time")
	}
	if a.Memory.Total == 0 || len(a.Stat.Cores) == 0 || a.Stat.BootTime == 0 {
		t.Errorf("implausible sample of this machine: %+v", a)
	}
}

// The inventory and the file systems of the real machine are plausible.
func TestInventoryOfThisMachine(t *testing.T) {
	roots := Roots{Proc: "/proc", Sys: "/sys", Root: "/"}
	inv := roots.Inventory(t.Context())
	if inv.Cores < 1 || inv.Kernel == "" || inv.Boot.Unix() <= 0 {
		t.Errorf("inventory %+v", inv)
	}
	spaces, err := roots.Spaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range spaces {
		if s.Size == 0 || s.Avail > s.Size || s.Mount == "" || s.Used() < 0 || s.Used() > 1 {
			t.Errorf("space %+v", s)
		}
	}
}

func TestRecordAllocationsOfThisMachine(t *testing.T) {
	checkRecordAllocations(t, NewSampler("/proc", "/sys"))
}
