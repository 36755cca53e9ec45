package engine

import (
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// skipIfShort skips a long computation under -short, which the race detector's run uses. There the
// test would take ten times as long and find nothing, because it has only one goroutine.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
}

// apply runs one command in a log entry of its own and returns the reply. at is the time of the
// entry in unix ms, proto is the RESP version, and db is the database.
func apply(e *Engine, at int64, proto uint8, db uint8, words ...string) string {
	var out Replies
	e.Apply(Stamp{UnixMilli: at, Seed: 1}, []Command{{DB: db, Proto: proto, Args: args(words...)}}, &out)
	return string(out.At(0))
}

// applyAtMillis is apply with RESP2 and database 0.
func applyAtMillis(e *Engine, at int64, words ...string) string {
	const proto, db = 2, 0
	return apply(e, at, proto, db, words...)
}

// args converts words to arguments. Inlined into its hundreds of callers, it would slow down the compiler.
//
//go:noinline
func args(words ...string) [][]byte {
	list := make([][]byte, len(words))
	for i, w := range words {
		list[i] = []byte(w)
	}
	return list
}

// TestBasics checks the commands that all other tests rely on.
func TestBasics(t *testing.T) {
	e := New(Options{})
	for _, step := range []struct{ command, reply string }{
		{"SET a 1", "+OK\r\n"},
		{"INCR a", ":2\r\n"},
		{"GET a", "$1\r\n2\r\n"},
		{"ONCE t 1000 INCR a", ":3\r\n"},
		{"ONCE t 1000 INCR a", ":3\r\n"},
		{"ONCEINCR a 1000 x y x", "*3\r\n:4\r\n:5\r\n:4\r\n"},
		{"SCAN 0", "*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n"},
	} {
		if got := applyAtMillis(e, 1000, strings.Fields(step.command)...); got != step.reply {
			t.Errorf("%s: got %q, want %q", step.command, got, step.reply)
		}
	}
}
