package proposer

import (
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// slowConn is a connection that delivers bytes at a limited rate.
type slowConn struct {
	net.Conn
	rate int // bytes per second
}

func (s *slowConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), 1<<20)])
	<-time.After(time.Duration(n) * time.Second / time.Duration(s.rate))
	return n, err
}

// slowLeader returns a follower whose leader replies to reads of the key "large" with size bytes,
// over a network of the given rate. largeReplies counts these replies.
func slowLeader(t *testing.T, size, rate int) (follower *node, largeReplies *int) {
	_, leader, follower := leaderAndFollowerOver(t, func(c net.Conn) net.Conn { return &slowConn{Conn: c, rate: rate} })
	large, largeReplies := make([]byte, size), new(int)
	leader.update(func() {
		leader.intercept = func(body []byte, reply func(byte, []byte)) bool {
			var d fsm.Decoder
			cmds, err := d.Commands(body)
			if err != nil {
				return false // a group of writes
			}
			out := &engine.Replies{}
			for _, c := range cmds {
				if string(c.Args[1]) != "large" {
					out.Buf = append(out.Buf, "+small\r\n"...)
				} else if len(out.Buf) <= transport.MaxFrame {
					out.Buf = append(out.Buf, large...)
					*largeReplies++
				}
				out.End()
			}
			if !FitsFrame(out) {
				reply(StatusTooLarge, nil)
				return true
			}
			reply(transport.StatusOK, fsm.AppendReplies(make([]byte, 0, len(out.Buf)+64), out))
			return true
		}
	})
	return follower, largeReplies
}

// TestLargeRepliesOverSlowNetwork reads more at once than may be queued for a peer. All replies
// must arrive, each must be produced about once, and writes must not wait for them.
func TestLargeRepliesOverSlowNetwork(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		const n, size, rate = 10, 16 << 20, 32 << 20
		follower, largeReplies := slowLeader(t, size, rate)
		small := follower.do(t.Context(), true /* read */, get("small"))
		advance(time.Second) // once connected, reads are sent as they come
		small.want(t, "+small")
		began := time.Now()
		var calls [n]*call
		for i := range calls {
			calls[i] = follower.do(t.Context(), true /* read */, get("large"))
			synctest.Wait()
		}
		write := follower.do(t.Context(), false /* read */, incr("k"))
		advance(8 * time.Second)
		for i, c := range calls {
			if !c.done.Load() || c.err != nil || len(c.out.Buf) != size {
				t.Fatalf("read %d: done %v, %v, %d bytes", i, c.done.Load(), c.err, len(c.out.Buf))
			}
		}
		last := slices.MaxFunc(calls[:], func(a, b *call) int { return a.at.Compare(b.at) })
		if took := last.at.Sub(began); took < n*size/rate*time.Second-time.Second {
			t.Errorf("all was read in %s: the network was not slow", took)
		}
		if *largeReplies > 2*n {
			t.Errorf("%d replies made for %d reads", *largeReplies, n)
		}
		if took := write.at.Sub(began); write.reply() != ":1" || took > 100*time.Millisecond {
			t.Errorf("the write: %s after %s", write.reply(), took)
		}
	})
}

// TestSlowReadsTimeOut reads replies that are too large for the network's rate. These reads fail,
// and other reads continue.
func TestSlowReadsTimeOut(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		follower, _ := slowLeader(t, 16<<20, 1<<20)
		large := follower.do(t.Context(), true /* read */, get("large"))
		synctest.Wait()
		waits := follower.do(t.Context(), true /* read */, get("large"))
		advance(12 * time.Second)
		for _, c := range []*call{large, waits} {
			if !errors.Is(c.err, ErrNoLeader) || len(c.out.Buf) != 0 {
				t.Errorf("done %v, %v, %d bytes", c.done.Load(), c.err, len(c.out.Buf))
			}
		}
		advance(30 * time.Second)
		small := follower.do(t.Context(), true /* read */, get("small"))
		advance(time.Second)
		small.want(t, "+small")
		if !follower.proposer.Idle() {
			t.Error("the proposer is not idle")
		}
	})
}

// The larger the replies, the fewer reads are in flight, but one read is always allowed.
func TestReadWindow(t *testing.T) {
	var w readWindow
	if w.maxProposals() < 1<<20 || !w.allows(nil, 1<<20) {
		t.Errorf("at first: maxProposals = %d", w.maxProposals())
	}
	// The replies end at these offsets, so the second proposal has about 4 MiB of replies. The
	// window of 32 MiB then holds eight proposals, and one frame half of them.
	proposals := []*proposal{{numCmds: 1}, {numCmds: 2}}
	w.update(proposals, &engine.Replies{Ends: []int{5, 10, 4 << 20}})
	inFlight := &frame{read: true, inFlight: true, proposals: make([]*proposal, 4)}
	if w.maxProposals() != 4 || !w.allows([]*frame{inFlight}, 4) || w.allows([]*frame{inFlight, inFlight}, 1) {
		t.Errorf("after a reply of 4 MiB: maxProposals = %d, want 4", w.maxProposals())
	}
	// The replies to a single proposal were too large, so one proposal now fills the window. The
	// last two frames do not count: one has not been sent, and the other has no reads.
	w.shrink(1)
	if w.maxProposals() != 1 || w.allows([]*frame{inFlight}, 1) || !w.allows([]*frame{{read: true, proposals: proposals}, {inFlight: true}}, 1) {
		t.Errorf("after replies that did not fit: maxProposals = %d, want 1", w.maxProposals())
	}
	for range 10 {
		w.update(proposals[:1], &engine.Replies{Ends: []int{5}})
	}
	if w.maxProposals() < 256 {
		t.Errorf("after small replies: maxProposals = %d, want at least 256", w.maxProposals())
	}
	w.update(proposals, &engine.Replies{Ends: []int{5}}) // fewer replies than commands
}
