package engine

import "testing"

// XADD with IDMP producer name remembers the name, the idempotent ID, so that a retry adds no
// second entry. The name expires by the time in its entry's ID, so it can have expired by the time
// it is recorded. XADD must still add the entry.
func TestXAddWithAnIdempotentIDThatHasAlreadyExpired(t *testing.T) {
	const now = 1_000_000
	expectLength := func(t *testing.T, e *Engine, want string) {
		t.Helper()
		if got := applyAtMillis(e, now, "XLEN", "s"); got != want {
			t.Errorf("XLEN: %q, want %q", got, want)
		}
	}
	t.Run("copied late from Redis", func(t *testing.T) {
		e := New(Options{})
		// During a migration, the command arrives with the old ID that Redis gave the entry.
		follow(e, now, "state", "XADD s IDMP p n 5-0 f v")
		expectLength(t, e, ":1\r\n")
	})
	t.Run("time beyond int64", func(t *testing.T) {
		e := New(Options{})
		applyAtMillis(e, now, "XADD", "s", "18446744073709551614-0", "f", "v")
		applyAtMillis(e, now, "XADD", "s", "IDMP", "p", "n", "*", "f", "v")
		expectLength(t, e, ":2\r\n")
	})
}
