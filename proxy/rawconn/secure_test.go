package rawconn

import (
	"net"
	"os"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// tlsLikeConn behaves like a TLS connection: after one write has timed out, all further writes
// fail.
type tlsLikeConn struct {
	net.Conn
	deadline time.Time
	written  []time.Time // the deadlines of the writes
	most     int         // bytes of one write
	late     bool        // the next write times out after its first byte
}

func (o *tlsLikeConn) SetWriteDeadline(t time.Time) error { o.deadline = t; return nil }

func (o *tlsLikeConn) Write(p []byte) (int, error) {
	o.written, o.most = append(o.written, o.deadline), max(o.most, len(p))
	if o.late {
		n := 1
		if len(o.written) > 1 {
			n = 0
		}
		return n, os.ErrDeadlineExceeded
	}
	return len(p), nil
}

// TestDeadlineOfEachWrite: a TLS connection fails after a write has timed out. So every write, and every part
// of a large one, has its own deadline: a client that reads slowly for longer than the stall time is not
// disconnected.
func TestDeadlineOfEachWrite(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := &tlsLikeConn{}
		c := New(o)
		const stall = time.Hour
		for _, size := range []int{1, 1, 100 << 10} {
			began, before := time.Now(), len(o.written)
			if err := c.Write(make([]byte, size), stall); err != nil {
				t.Fatal(err)
			}
			for i, d := range o.written[before:] {
				if d.Before(began.Add(stall)) {
					t.Errorf("%d bytes: write %d has %v left of %v", size, i, d.Sub(began), stall)
				}
			}
		}
		if len(o.written) < 5 || o.most > maxTLSWrite {
			t.Errorf("%d writes of up to %d bytes: a slow client has too little time", len(o.written), o.most)
		}
	})
}

// TestNoWriteAfterTheLast: a write that cannot succeed is not retried until the deadline.
func TestNoWriteAfterTheLast(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := &tlsLikeConn{late: true}
		if err := New(o).Write(make([]byte, 100), time.Hour); err == nil || len(o.written) != 1 {
			t.Errorf("%v after %d writes", err, len(o.written))
		}
	})
}
