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
	deadline       time.Time
	writeDeadlines []time.Time // the deadlines of the writes
	largestWrite   int         // bytes of one write
	timesOut       bool        // the next write times out after its first byte
}

func (o *tlsLikeConn) SetWriteDeadline(t time.Time) error { o.deadline = t; return nil }

func (o *tlsLikeConn) Write(p []byte) (int, error) {
	o.writeDeadlines, o.largestWrite = append(o.writeDeadlines, o.deadline), max(o.largestWrite, len(p))
	if o.timesOut {
		n := 1
		if len(o.writeDeadlines) > 1 {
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
			began, before := time.Now(), len(o.writeDeadlines)
			if err := c.Write(make([]byte, size), stall); err != nil {
				t.Fatal(err)
			}
			for i, d := range o.writeDeadlines[before:] {
				if d.Before(began.Add(stall)) {
					t.Errorf("%d bytes: write %d has %v left of %v", size, i, d.Sub(began), stall)
				}
			}
		}
		if len(o.writeDeadlines) < 5 || o.largestWrite > maxTLSWrite {
			t.Errorf("%d writes of up to %d bytes: a slow client has too little time", len(o.writeDeadlines), o.largestWrite)
		}
	})
}

// TestNoWriteAfterTimeout: a write that cannot succeed is not retried until the deadline.
func TestNoWriteAfterTimeout(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := &tlsLikeConn{timesOut: true}
		if err := New(o).Write(make([]byte, 100), time.Hour); err == nil || len(o.writeDeadlines) != 1 {
			t.Errorf("%v after %d writes", err, len(o.writeDeadlines))
		}
	})
}
