package node

import (
	"os"
	"path/filepath"
	"testing"
)

// The memory limit is the lowest limit of the process's cgroup and its ancestors. The test builds a
// fake /sys/fs/cgroup. The table maps the content of /proc/self/cgroup ("ID:CONTROLLERS:PATH", with
// no controllers in cgroup v2) to the expected limit, or to 0 for none.
func TestCgroupMemory(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) string {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	write("slice/memory.max", "1000000\n")
	write("slice/service/memory.max", "max\n")
	write("slice/small/memory.max", "5000\n")
	write("memory/memory.limit_in_bytes", "9000\n")                    // cgroup v1, in a container
	write("memory/old/memory.limit_in_bytes", "9223372036854771712\n") // no limit, in cgroup v1
	write("memory/old/small/memory.limit_in_bytes", "7000\n")
	for text, want := range map[string]int64{
		"4:memory:/docker/1234\n":           9000,
		"5:cpu,memory:/old/small\n0::/\n":   7000,
		"0::/slice/service\n":               1000000,
		"3:cpu:/other\n0::/slice/small\n":   5000,
		"0::/\n":                            0,
		"4:cpu:/slice\n":                    0,
		"0::/../../slice/small/../service ": 1000000,
	} {
		if got := cgroupMemory(write("self", text), root); got != want {
			t.Errorf("%q: limit %d, want %d", text, got, want)
		}
	}
	if got := cgroupMemory(filepath.Join(root, "absent"), root); got != 0 {
		t.Errorf("without a file: %d", got)
	}
}
