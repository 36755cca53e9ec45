package procs

import (
	"log/slog"
	"strings"

	"pingd/integration/testkit"
)

// ForTest returns a Lab that ends with the test. If the test fails, the end of every
// process's output is logged.
func ForTest(t testkit.TB) *Lab {
	t.Helper()
	lab, err := NewLab(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatalf("make lab: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			var tails strings.Builder
			lab.WriteTails(&tails, 30)
			t.Logf("%s", tails.String())
		}
		if err := lab.Close(); err != nil {
			t.Errorf("close lab: %v", err)
		}
	})
	return lab
}
