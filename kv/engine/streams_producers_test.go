package engine

import "testing"

// An idempotent ID expires by the time in its entry's ID, so it can have expired by the time it is
// recorded. XADD must still add the entry.
func TestXAddWithAnIdempotentIDThatHasAlreadyExpired(t *testing.T) {
	const now = 1_000_000
	expectLength := func(t *testing.T, e *Engine, want string) {
		t.Helper()
		if got := applyAt(e, now, "XLEN", "s"); got != want {
			t.Errorf("XLEN: %q, want %q", got, want)
		}
	}
	t.Run("copied late from Redis", func(t *testing.T) {
		e := New(Options{})
		follow(e, now, "state", "XADD s IDMP p n 5-0 f v")
		expectLength(t, e, ":1\r\n")
	})
	t.Run("time beyond int64", func(t *testing.T) {
		e := New(Options{})
		applyAt(e, now, "XADD", "s", "18446744073709551614-0", "f", "v")
		applyAt(e, now, "XADD", "s", "IDMP", "p", "n", "*", "f", "v")
		expectLength(t, e, ":2\r\n")
	})
}
