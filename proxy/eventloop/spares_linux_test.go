//go:build amd64 || arm64

package eventloop

import (
	"testing"

	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// TestSparesAreShared: Config.Spares limits the idle backend connections of all loops together, and
// a loop reserves them in batches of reserveBatch. A loop may use the connections that other loops
// do not need, and gives its reservations back.
func TestSparesAreShared(t *testing.T) {
	spares := rawconn.NewSpares(3*reserveBatch + 2)
	e := &Engine{cfg: Config{Spares: spares}}
	srv := new(upstream.Server)
	a, b := &loop{engine: e}, &loop{engine: e}
	// keep adds idle connections to l until the limit is reached, and returns their number.
	keep := func(l *loop) (n int) {
		for p := (&pool{loop: l, backend: srv}); l.reserveIdleConn(); n++ {
			p.countIdle(1)
		}
		return n
	}
	if n := keep(a); n != 3*reserveBatch+2 {
		t.Errorf("the first loop keeps %d connections", n)
	}
	if n := keep(b); n != 0 {
		t.Errorf("the second loop keeps %d connections beyond the limit", n)
	}
	for range a.idleConns {
		(&pool{loop: a, backend: srv}).countIdle(-1)
	}
	if n := keep(b); n < 2*reserveBatch {
		t.Errorf("after the first loop has released its connections, the second keeps only %d", n)
	}
}
