package buildinfo

import (
	"strings"
	"testing"
)

// The table gives the start of String and the result of Short, for a release and for a development
// build.
func TestVersion(t *testing.T) {
	for b, want := range map[Info][2]string{
		{Version: "1.2", Go: "go1.26"}:                            {"pingd 1.2 go1.26 ", "1.2"},
		{Version: "devel", Commit: "abc+changes", Go: "go1.26.1"}: {"pingd devel (commit abc+changes) go1.26.1 ", "devel-abc+changes"},
	} {
		if !strings.HasPrefix(b.String(), want[0]) || b.Short() != want[1] {
			t.Errorf("got %q and %q, want %q", b, b.Short(), want)
		}
	}
	if b := Current(); b.Version == "" || !strings.HasPrefix(b.Go, "go") {
		t.Errorf("got %+v", b)
	}
}
