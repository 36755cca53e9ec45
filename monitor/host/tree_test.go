package host

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// IDs of the containers in testdata.
const (
	dockerID = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	podID    = "fedcba9876543210fedcba9876543210fedcba9876543210fedcba9876543210"
)

// tree is a fixture of /proc and /sys: the content of each file by its path, which
// begins with proc/ or sys/.
type tree map[string]string

// These fixtures are one machine without containers, and the same machine with each cgroup layout.
var (
	machine       = readTree("machine")
	machineV2     = readTree("machine", "cgroup-v2")
	machineV1     = readTree("machine", "cgroup-v1")
	machineHybrid = readTree("machine", "cgroup-v1", "cgroup-hybrid")
)

// readTree reads files of testdata; a later one overrides the earlier ones.
func readTree(names ...string) tree {
	all := tree{}
	for _, name := range names {
		a, err := txtar.ParseFile(filepath.Join("testdata", name+".txtar"))
		if err != nil {
			panic(err)
		}
		for _, f := range a.Files {
			all[f.Name] = string(f.Data)
		}
	}
	return all
}

// machineWithCombinedCPU returns machineV1 as older versions of systemd mount it, with cpu and
// cpuacct in one directory.
func machineWithCombinedCPU() tree {
	all := tree{}
	for path, content := range maps.All(machineV1) {
		path = strings.Replace(path, "cgroup/cpu/", "cgroup/cpu,cpuacct/", 1)
		path = strings.Replace(path, "cgroup/cpuacct/", "cgroup/cpu,cpuacct/", 1)
		all[path] = content
	}
	return all
}

// write creates the files below a new directory and returns the paths of proc and sys.
func (f tree) write(t testing.TB) (proc, sys string) {
	t.Helper()
	dir := t.TempDir()
	for path, content := range f {
		mustWrite(t, filepath.Join(dir, path), content)
	}
	return filepath.Join(dir, "proc"), filepath.Join(dir, "sys")
}

// mustWrite writes a file, and makes its directory if that is missing.
func mustWrite(t testing.TB, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}
