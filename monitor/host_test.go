package monitor

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"pingd/monitor/host"
)

// fakeHost writes a /proc and a /sys from the testdata of package host, and returns their paths.
// Later archives override earlier ones. If loadavg is not empty, it becomes the content of
// /proc/loadavg.
func fakeHost(t testing.TB, loadavg string, archives ...string) (proc, sys string) {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, content []byte) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range append([]string{"machine"}, archives...) {
		a, err := txtar.ParseFile(filepath.Join("host", "testdata", name+".txtar"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range a.Files {
			write(f.Name, f.Data)
		}
	}
	if loadavg != "" {
		write("proc/loadavg", []byte(loadavg))
	}
	return filepath.Join(dir, "proc"), filepath.Join(dir, "sys")
}

// addCPUTime adds one second of user time to the totals of a fake host. Without a change of the
// totals, a monitor records no CPU usage.
func addCPUTime(t testing.TB, proc string) {
	t.Helper()
	path := filepath.Join(proc, "stat")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var user int
	if _, err := fmt.Sscanf(string(text), "cpu %d", &user); err != nil {
		t.Fatal(err)
	}
	changed := strings.Replace(string(text), strconv.Itoa(user), strconv.Itoa(user+host.UserHZ), 1)
	if err := os.WriteFile(path, []byte(changed), 0o644); err != nil {
		t.Fatal(err)
	}
}
