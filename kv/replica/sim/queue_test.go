package sim

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/kv/blocking"
)

// push appends a unique value to a list.
func (c *client) push(p *process) {
	key, v := c.key("q"), c.value()
	done := c.w.hist.begin(op{kind: opPush, key: key, arg: v, process: p})
	replies, o := c.send(p, command("RPUSH", key, v))
	done(o, firstReply(replies))
}

// pop waits for an element of a list, as the Redis server does for its clients. Some clients
// disconnect before the reply.
func (c *client) pop(p *process) {
	key, limit := c.key("q"), time.Duration(1+c.rng.IntN(500))*time.Millisecond
	wait := &blockedClient{p: p, wake: make(chan struct{}, 1)}
	if c.rng.IntN(8) == 0 {
		wait.disconnects = time.After(time.Duration(c.rng.Int64N(int64(limit))))
	}
	if !p.awaitThaw() {
		return
	}
	done := c.w.hist.begin(op{kind: opPop, key: key, process: p})
	reply := make(chan string, 1)
	c.w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit+5*time.Second)
		defer cancel()
		seconds := strconv.FormatFloat(limit.Seconds(), 'f', -1, 64)
		got, _ := p.waiters.Wait(ctx, command("BLPOP", key, seconds), time.Now(), wait)
		reply <- string(got)
	})
	select {
	case got := <-reply:
		p.checkVersionError(got)
		switch {
		case !p.awaitThaw() || got == "" || strings.HasPrefix(got, "-UNCERTAIN"):
			done(unknown, "")
		case got[0] == '-':
			done(refused, "")
		default:
			done(replied, got)
		}
	case <-p.gone:
		done(unknown, "")
	}
}

// blockedClient is a client that is blocked at a process.
type blockedClient struct {
	p           *process
	wake        chan struct{}
	disconnects <-chan time.Time
}

// Wake implements blocking.Client.
func (s *blockedClient) Wake() { s.wake <- struct{}{} }

// ID implements blocking.Client.
func (s *blockedClient) ID() int64 { return 0 }

// Sleep implements blocking.Client.
func (s *blockedClient) Sleep(limit time.Duration, _ *blocking.Command) (gone bool, err error) {
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-s.wake:
		return false, nil
	case <-t.C:
		return false, nil
	case <-s.disconnects:
	case <-s.p.gone:
	}
	return true, nil
}

// poppedElement returns the element in the reply to BLPOP; "" for null.
func poppedElement(reply string) string {
	if reply == "*-1\r\n" {
		return ""
	}
	return bulkText(reply[len("*2\r\n$2\r\nq0\r\n"):]) // skips the array header and the key, which always has two bytes
}

// drainList pops the remaining elements of a list, and reports whether that succeeded.
func (w *world) drainList(n *node, key string) bool {
	for {
		p := w.process(n)
		if p == nil {
			return false
		}
		done := w.hist.begin(op{kind: opPop, key: key, process: p})
		replies, err, ok := p.do(oneCommand("BLPOP", key, "0"), 5*time.Second)
		o := outcomeOf(err, ok)
		done(o, firstReply(replies))
		if o != replied {
			return false
		}
		if poppedElement(replies[0]) == "" {
			return true
		}
	}
}

// queueHistory is what happened to the elements of one list.
type queueHistory struct {
	pushes  map[string]*op // by element
	pops    map[string]*op
	nulls   []*op // pops that found the list empty
	unknown int   // number of pops with an unknown outcome
}

// checkQueues verifies the lists, which are empty at the end. Every element that was pushed must
// have been popped once, and in order.
func (w *world) checkQueues() {
	queues := map[string]*queueHistory{}
	for i := range keysPerKind {
		queues["q"+strconv.Itoa(i)] = &queueHistory{pushes: map[string]*op{}, pops: map[string]*op{}}
	}
	for _, o := range w.hist.all() {
		q := queues[o.key]
		switch {
		case q == nil || o.outcome == refused:
		case o.kind == opPush:
			q.pushes[o.arg] = o
		case o.outcome == unknown:
			q.unknown++
		case !strings.HasPrefix(o.reply, "*"):
			w.fail("BLPOP %s on %s returned %q", o.key, o.process.node.name, o.reply)
		case poppedElement(o.reply) == "":
			q.nulls = append(q.nulls, o)
		default:
			v := poppedElement(o.reply)
			if was := q.pops[v]; was != nil {
				w.fail("%s of %s was popped twice: on %s and %s", v, o.key, was.process.node.name, o.process.node.name)
			}
			q.pops[v] = o
		}
	}
	for _, key := range slices.Sorted(maps.Keys(queues)) {
		if why := queues[key].check(); why != "" {
			w.fail("history of list %s: %s", key, why)
		}
	}
}

// check returns why the history is impossible for a list, or "" if it is possible.
func (q *queueHistory) check() string {
	missing := 0
	for v, push := range q.pushes {
		if push.outcome == replied && q.pops[v] == nil {
			missing++
		}
	}
	if missing > q.unknown {
		return strconv.Itoa(missing) + " elements are lost, and " + strconv.Itoa(q.unknown) + " pops have an unknown outcome"
	}
	// A push with an unknown outcome may take effect at any later time.
	end := func(push *op) int64 { // the latest time at which a push may have taken effect
		if push.outcome == unknown {
			return math.MaxInt64
		}
		return push.end
	}
	for v, pop := range q.pops {
		push := q.pushes[v]
		if push == nil || pop.end < push.call {
			return v + " was popped, but not pushed before"
		}
		for other, later := range q.pops {
			if end(push) < q.pushCallOf(other) && later.end < pop.call {
				return other + " was popped before " + v + ", which precedes it"
			}
		}
		for _, null := range q.nulls {
			if end(push) < null.call && null.end < pop.call {
				return "a pop found nothing while " + v + " was there"
			}
		}
	}
	return ""
}

// pushCallOf returns the logical time at which the push of an element was called.
func (q *queueHistory) pushCallOf(element string) int64 {
	if push := q.pushes[element]; push != nil {
		return push.call
	}
	return 0
}

// TestQueueHistory tests the checker itself. The arguments of push and pop are the logical times of
// the call and of its return, and the boolean says whether the history is possible.
func TestQueueHistory(t *testing.T) {
	push := func(call, end int64) *op { return &op{kind: opPush, call: call, end: end} }
	pop := func(call, end int64) *op { return &op{kind: opPop, call: call, end: end} }
	both := map[string]*op{"a": push(1, 2), "b": push(3, 4)}
	for name, c := range map[string]struct {
		q  queueHistory
		ok bool
	}{
		"in order":             {queueHistory{pushes: both, pops: map[string]*op{"a": pop(5, 6), "b": pop(7, 8)}}, true},
		"at the same time":     {queueHistory{pushes: both, pops: map[string]*op{"a": pop(5, 8), "b": pop(6, 7)}}, true},
		"out of order":         {queueHistory{pushes: both, pops: map[string]*op{"b": pop(5, 6), "a": pop(7, 8)}}, false},
		"lost":                 {queueHistory{pushes: both, pops: map[string]*op{"a": pop(5, 6)}}, false},
		"perhaps popped":       {queueHistory{pushes: both, pops: map[string]*op{"a": pop(5, 6)}, unknown: 1}, true},
		"never pushed":         {queueHistory{pops: map[string]*op{"a": pop(5, 6)}}, false},
		"popped before":        {queueHistory{pushes: both, pops: map[string]*op{"a": pop(1, 2), "b": pop(1, 2)}}, false},
		"missed by a pop":      {queueHistory{pushes: both, pops: map[string]*op{"a": pop(7, 8), "b": pop(9, 10)}, nulls: []*op{pop(5, 6)}}, false},
		"nothing there so far": {queueHistory{pushes: both, pops: map[string]*op{"a": pop(7, 8), "b": pop(9, 10)}, nulls: []*op{pop(1, 6)}}, true},
	} {
		if why := c.q.check(); (why == "") != c.ok {
			t.Errorf("%s: %q", name, why)
		}
	}
}
