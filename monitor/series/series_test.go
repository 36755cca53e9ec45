package series

import (
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The table Families is sorted and has no duplicates, and FamilyOf finds a family by the first word
// of a name.
func TestFamilies(t *testing.T) {
	if !slices.IsSortedFunc(Families, func(a, b Family) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("Families are not sorted by name")
	}
	for _, f := range Families {
		seen := map[string]bool{}
		for _, u := range f.Series {
			for rest := range strings.FieldsSeq(u.Series) {
				if seen[rest] || strings.Count(rest, "*") > 1 {
					t.Errorf("%s.%s is listed twice, or has two *", f.Name, rest)
				}
				seen[rest] = true
			}
		}
		if f.Cluster && f.Metrics != "" {
			t.Errorf("%s: a family of the cluster has Metrics, but package export covers only the host", f.Name)
		}
	}
	for name, want := range map[string]string{"cpu.busy": "cpu", "disk.*.util": "disk", "node.h1.skew": "node", "nodes.dead": "nodes", "cpu": "", "cpus.x": "", "": ""} {
		got := ""
		if f := FamilyOf(name); f != nil {
			got = f.Name
		}
		if got != want {
			t.Errorf("family of %q is %q, want %q", name, got, want)
		}
	}
}

// UnitOf knows the unit of a listed series or pattern, and rejects other names.
func TestUnitOf(t *testing.T) {
	for name, want := range map[string]string{
		"cpu.busy": "%", "space./.used": "%", "space./.hours": "h", "space./.avail": "bytes", "psi.io": "%", "latency.p99": "ms",
		"store.s1.p99": "ms", "node.h1.skew": "ms", "temp.x.temp1": "°C", "mem.used": "bytes", "mem.oom_kills": "", "raft.lag": "",
		"net.eth0.rx": "bytes/s", "net.eth0.drop_share": "%", "host.h1.cpu": "%", "disk.vda.util": "%", "disk.vda.await": "ms", "load.1": "",
		"space.*.used": "%", "raft.fsync.p50": "ms", "self.cpu": "%", "tcp.memory": "bytes",
	} {
		if got, known := UnitOf(name); !known || got != want {
			t.Errorf("unit of %s is %q (%v), want %q", name, got, known, want)
		}
	}
	for _, name := range []string{"cpu.bussy", "none.x", "disk"} {
		if _, known := UnitOf(name); known {
			t.Errorf("%s is known", name)
		}
	}
}

func TestArithmetic(t *testing.T) {
	if Rate(10, 30, 2) != 10 || Rate(30, 10, 2) != 0 || Rate(10, 30, 0) != 0 {
		t.Error("Rate is wrong for a growing counter, a reset counter or an interval of zero")
	}
	if Percent(1, 4) != 25 || Percent(1, 0) != 0 || Ratio(1, 4) != 0.25 || Bool(true) != 1 || Bool(false) != 0 {
		t.Error("Percent, Ratio or Bool is wrong")
	}
	list := []string{"a", "b", "c"}
	same := func(s *string) string { return *s }
	if Find(list, 1, "b", same) != &list[1] || Find(list, 0, "c", same) != &list[2] || Find(list, 9, "x", same) != nil {
		t.Error("Find is wrong for a matching index, a wrong index or a missing name")
	}
}
