package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// runTogether passes each list of commands to Start as a separate request, and returns the replies.
func runTogether(r *Replica, requests ...[]string) []string {
	done := make(chan *Request, 2*len(requests)) // has room in case Done is wrongly called twice
	list := make([]*Request, len(requests))
	for i, lines := range requests {
		list[i] = &Request{Done: func(q *Request) { done <- q }}
		for _, line := range lines {
			list[i].Cmds = append(list[i].Cmds, command(strings.Fields(line)...))
		}
	}
	r.Start(context.Background(), list)
	for range list {
		<-done
	}
	replies := make([]string, len(list))
	for i, q := range list {
		replies[i] = string(q.Replies.Buf)
		if q.Err != nil {
			replies[i] = q.Err.Error()
		}
	}
	if len(done) > 0 {
		replies = append(replies, "Done was called again")
	}
	return replies
}

// Start batches some requests and runs others separately, such as a request of more than
// largeRequest (262,144) bytes. Every request must get its own replies, on the leader and on a
// follower. want has one element per request.
func TestStart(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		leader := c.form()
		c.awaitReady()
		leader.mustDo("SET", "k", "v")
		for _, nd := range []*node{leader, c.others(leader)[0]} {
			n := nd.name
			large := strings.Repeat("x", largeRequest+1)
			got := runTogether(
				nd.replica(),
				[]string{"INCR a" + n, "INCR a" + n}, []string{"GET k"}, []string{"RPUSH l" + n + " x y"},
				[]string{"STRLEN k", "SET b" + n + " 1", "GET b" + n}, []string{"KEYS nothing"}, []string{"SET c" + n + " " + large, "STRLEN c" + n}, []string{"INCR k"},
			)
			want := []string{
				":1\r\n:2\r\n", "$1\r\nv\r\n", ":2\r\n", ":1\r\n+OK\r\n$1\r\n1\r\n", "*0\r\n", "+OK\r\n:262145\r\n",
				"-ERR value is not an integer or out of range\r\n",
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got  %q\nwant %q", nd.name, got, want)
			}
		}
		stopped := leader.replica()
		leader.stop()
		for _, reply := range runTogether(stopped, []string{"SET k w"}, []string{"GET k"}, []string{"KEYS *"}) {
			if reply != ErrClosed.Error() {
				t.Errorf("after the node has stopped: %q, want ErrClosed", reply)
			}
		}
	})
}

// A panic in a request becomes that request's error, and affects nothing else.
func TestPanicOfARequest(t *testing.T) {
	var got error
	q := &Request{Done: func(q *Request) { got = q.Err }}
	q.Run(func() error {
		var none *engine.Replies
		none.End()
		return nil
	})
	var p *PanicError
	if !errors.As(got, &p) || !strings.Contains(string(p.Stack), "TestPanicOfARequest") {
		t.Errorf("got %v, want a PanicError with a stack trace", got)
	}
}
