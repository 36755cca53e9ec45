package engine

import (
	"strings"
	"testing"
)

// TestRemovedKeys checks when EXEC aborts for a key k that did not exist at WATCH. As in Redis, it
// aborts only if that key was created and removed in its database, not if other keys were. The
// server aborts if the reply of PINGD.REMOVED k has changed, so the test compares that reply before
// and after the commands, which are separated by |.
func TestRemovedKeys(t *testing.T) {
	for _, test := range []struct {
		commands string
		aborts   bool
	}{
		{"FLUSHALL", false},
		{"FLUSHDB", false},
		{"SWAPDB 0 1", false},
		{"DEL other", false},
		{"SET k 1|FLUSHDB", true},
		{"SET k 1|FLUSHALL", true},
		{"SET k 1|DEL k", true},
		{"SET k 1|SWAPDB 0 1", true},
		{"SET k 1|RENAME k other", true},
		{"SET k 1|MOVE k 1", true},
	} {
		e := New(Options{})
		for _, key := range []string{"other", "more", "yet"} {
			applyAtMillis(e, 1000, "SET", key, "1")
		}
		apply(e, 1000, resp2, 1 /* db */, "SET", "k", "in another database")
		apply(e, 1000, resp2, 1 /* db */, "DEL", "k")
		before := readCommand(e, "PINGD.REMOVED", "k")
		for _, line := range strings.Split(test.commands, "|") {
			if got := applyAtMillis(e, 1000, strings.Fields(line)...); got[0] == '-' {
				t.Fatal(got)
			}
		}
		if after := readCommand(e, "PINGD.REMOVED", "k"); (after != before) != test.aborts {
			t.Errorf("%s: %q, then %q", test.commands, before, after)
		}
	}
}

// readCommand runs a read-only command at the time 1000 and returns its reply.
func readCommand(e *Engine, words ...string) string {
	var out Replies
	e.Read(1000, []Command{{Proto: 2, Args: args(words...)}}, &out)
	return string(out.Buf)
}
