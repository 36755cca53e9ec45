//go:build e2e

package upstream

import (
	"context"
	"net"
	"syscall"
	"testing"

	"pingd/integration/testkit"
)

// TestConnectedInTime: a connection that has been established by the deadline is not treated as
// failed. The listener ends the context as soon as it has accepted the connection, which races with
// the return of dial, so the test tries many times.
func TestConnectedInTime(t *testing.T) {
	ln := testkit.Listen(t)
	for range 300 {
		ctx, end := context.WithCancelCause(t.Context())
		accepted := make(chan net.Conn)
		go func() {
			c, _ := ln.Accept()
			end(context.DeadlineExceeded)
			accepted <- c
		}()
		c, err := dial(ctx, ln.Addr().String(), func(syscall.RawConn, string) {})
		if err != nil {
			_ = ln.Close()
			t.Error(err)
		} else {
			_ = c.Close()
		}
		s := <-accepted
		if s == nil {
			return
		}
		_ = s.Close()
	}
}
