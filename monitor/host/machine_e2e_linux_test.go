//go:build e2e

package host

import (
	"testing"
	"time"
)

// The real /proc and /sys give a plausible sample, and sampling them does not allocate.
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
	// Stay below reopenEvery samples, because the search for missing files does allocate.
	if n := testing.AllocsPerRun(reopenEvery-5, func() { s.Read(time.Time{}, &a) }); n != 0 {
		t.Errorf("one sample of this machine allocates %v times, want 0", n)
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
