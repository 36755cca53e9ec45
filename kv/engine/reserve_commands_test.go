package engine

import (
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// A full store keeps a reserve for commands that do nothing but assign strings to system keys. Each
// row has a database, a command, and whether assignedPairs recognizes it as such a command.
//
// Commands such as APPEND do not qualify, because the size of their result depends on the stored
// value. SwapScript renews the lease of a virtual address, and is recognized by its exact text. It
// is the only command that qualifies inside ONCE, because ONCE stores a reply as well.
func TestAssignedPairsOfSystemKeys(t *testing.T) {
	const backend, lease = "/app/servers/a", "/pingd/vip/10.0.0.1"
	for _, tt := range []struct {
		db    uint8
		words []string
		want  bool
	}{
		{0, []string{"SET", backend, "127.0.0.1:80", "PX", "10000", "GET"}, true},
		{0, []string{"set", "/pingd/nodes/h1", "{}"}, true},
		{0, []string{"SETEX", backend, "10", "127.0.0.1:80"}, true},
		{0, []string{"PSETEX", backend, "10000", "127.0.0.1:80"}, true},
		{0, []string{"SETNX", backend, "127.0.0.1:80"}, true},
		{0, []string{"MSET", backend, "x", lease, "y"}, true},
		{0, []string{"EVAL", SwapScript, "1", lease, "old", "new"}, true},
		{0, []string{"ONCE", "token", "5000", "EVAL", SwapScript, "1", lease, "old", "new"}, true},

		{1, []string{"SET", backend, "x"}, false},
		{0, []string{"SET", "mine", backend}, false},
		{0, []string{"SET", backend}, false},
		{0, []string{"MSET", backend, "x", "mine", "y"}, false},
		{0, []string{"MSET", backend, "x", lease}, false},
		{0, []string{"APPEND", backend, "x"}, false},
		{0, []string{"SETRANGE", backend, "500000000", "x"}, false},
		{0, []string{"RPUSH", backend, "x"}, false},
		{0, []string{"COPY", lease, backend}, false},
		{0, []string{"EVAL", SwapScript + " ", "1", lease, "old", "new"}, false},
		{0, []string{"EVAL", SwapScript, "0", lease, "old", "new"}, false},
		{0, []string{"ONCE", "token", "5000", "EVAL", SwapScript, "1", backend, "old", "new"}, false},
		{0, []string{"ONCE", "token", "5000", "SET", backend, "x", "GET"}, false},
		{0, []string{"ONCE", "token", "5000", "NOSUCH"}, false},
		{0, []string{"NOSUCH", backend, "x"}, false},
	} {
		words := args(tt.words...)
		pairs := assignedPairs(&Command{DB: tt.db, Spec: spec.Find(words), Args: words})
		got := len(pairs) > 0
		for i := 0; i < len(pairs); i += 2 {
			got = got && keyspace.IsSystemKey(pairs[i])
		}
		if got != tt.want {
			t.Errorf("database %d, %q: got %v, want %v", tt.db, tt.words, got, tt.want)
		}
	}
}
