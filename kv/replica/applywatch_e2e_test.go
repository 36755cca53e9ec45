//go:build e2e

package replica

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// exitInEntry terminates the process while it applies entry 7 and records that in the marker file
// at path. how selects the kind of exit: SIGKILL, a panic or a stack overflow in the entry, or a
// panic in another goroutine.
func exitInEntry(t *testing.T, how, path string) {
	var recurse func()
	recurse = func() { recurse(); recurse() }
	exit := map[string]func(){
		"kill":      func() { _ = syscall.Kill(os.Getpid(), syscall.SIGKILL); select {} },
		"panic":     func() { panic("in the entry") },
		"fatal":     func() { debug.SetMaxStack(1 << 20); recurse() },
		"elsewhere": func() { go panic("in another goroutine"); select {} },
	}[how]
	newTestWatch(t, path, exit).Apply(&raft.Log{Index: 7, Term: 2})
}

// The test runs itself as a child process that exits in an entry, once for each word of a case. The
// marker file must count the attempts, and must distinguish a crash in the entry from other exits.
func TestMarkerOutlivesItsProcess(t *testing.T) {
	if how, path, isChild := strings.Cut(os.Getenv("PINGD_TEST_END"), " "); isChild {
		exitInEntry(t, how, path)
		return
	}
	t.Parallel()
	for exits, want := range map[string]Interruption{
		"kill":       {Attempts: 1},
		"elsewhere":  {Attempts: 1},
		"kill kill":  {Attempts: 2},
		"panic":      {Attempts: 1, Crashed: true},
		"fatal kill": {Attempts: 2, Crashed: true},
	} {
		path := filepath.Join(t.TempDir(), NodeMarkerFile)
		for how := range strings.FieldsSeq(exits) {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestMarkerOutlivesItsProcess$")
			child.Env = append(os.Environ(), "PINGD_TEST_END="+how+" "+path)
			if out, err := child.CombinedOutput(); err == nil {
				t.Fatalf("%s: the process did not exit:\n%s", how, out)
			}
		}
		want.Index, want.Term = 7, 2
		if got := readInterruption(path); got != want || isLikelyCause(got) != (want.Attempts > 1 || want.Crashed) {
			t.Errorf("%s: got %+v, want %+v", exits, got, want)
		}
	}
}
