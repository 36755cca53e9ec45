package replica

import (
	"errors"
	"slices"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/transport"
)

// A follower forwards reads whose replies exceed the largest frame that nodes can exchange. They
// fail with ErrLargeReply.
func TestLargeReplies(t *testing.T) {
	if testing.Short() {
		t.Skip("copies many megabytes")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		leader := c.form()
		leader.mustDo("SETRANGE", "large", "31457279", "x") // a value of 30 MiB; three do not fit into a frame
		f := c.others(leader)[0]
		reads := slices.Repeat([]engine.Command{command("GET", "large")}, 3)
		if err := f.replica().Do(t.Context(), reads, &engine.Replies{}); !errors.Is(err, ErrLargeReply) {
			t.Errorf("three large reads: %v, want ErrLargeReply", err)
		}
	})
}

// A message that does not fit into a frame must be refused. It would close the connections to the
// other nodes, which the leader needs to confirm its term.
func TestLargeMessages(t *testing.T) {
	if testing.Short() {
		t.Skip("copies many megabytes")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 })
		c.nodes[0].start()
		c.leader()
		r := c.nodes[0].replica()
		r.OnPublish(func(_, _ []byte) int64 { return 1 })
		payload := make([]byte, transport.MaxFrame)
		if n, err := r.Publish(t.Context(), []byte("c"), payload[10:]); n != 1 || err != nil { // leaves room for the channel
			t.Errorf("a message that just fits: %d, %v", n, err)
		}
		if _, err := r.Publish(t.Context(), []byte("c"), payload); !errors.Is(err, ErrLargeMessage) {
			t.Errorf("a message that is too large: %v, want ErrLargeMessage", err)
		}
	})
}
