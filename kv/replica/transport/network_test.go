package transport

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// startNetwork returns the Network of a running bus, and its address for others.
func startNetwork(t *testing.T, name string, timeout time.Duration, change ...func(*Config)) (Network, raft.ServerAddress) {
	t.Helper()
	b, addr := startBus(t, Identity{Cluster: "c", Name: name, Instance: name}, "secret", change...)
	n := b.Network(addr, 0, timeout, &testRaft{store: raft.NewInmemStore()}, hclog.NewNullLogger())
	t.Cleanup(func() { _ = n.Close() })
	return n, Target(name, addr)
}

func openPipeline(t *testing.T, from Network, to raft.ServerAddress) raft.AppendPipeline {
	t.Helper()
	p, err := from.AppendEntriesPipeline("", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// replicate sends entries of several sizes, and checks them and their responses.
func replicate(t *testing.T, p raft.AppendPipeline, follower Network) {
	t.Helper()
	for _, size := range []int{0, 1, replicationBuffer, 5<<20 + 1} {
		req := sampleRequest()
		req.Entries[0].Data = bytes.Repeat([]byte("abc"), size)[:size]
		if _, err := p.AppendEntries(req, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		rpc := <-follower.Consumer()
		if got := rpc.Command.(*raft.AppendEntriesRequest); !bytes.Equal(encodeRequest(got), encodeRequest(req)) {
			t.Errorf("an entry of %d bytes has changed", size)
		}
		rpc.Respond(&raft.AppendEntriesResponse{LastLog: uint64(size), Success: true}, nil)
		if f := <-p.Consumer(); f.Error() != nil || f.Request() != req || !f.Response().Success || f.Response().LastLog != uint64(size) {
			t.Errorf("%d bytes: %+v, %v", size, f.Response(), f.Error())
		}
	}
}

func TestReplication(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _ := startNetwork(t, "leader", testTimeout)
		follower, target := startNetwork(t, "follower", testTimeout)
		p := openPipeline(t, leader, target)
		if _, ok := p.(*replicationConn); !ok {
			t.Errorf("the pipeline is a %T", p)
		}
		replicate(t, p, follower)
	})
}

// unknownPurpose replaces Replication in a hello by a purpose that the listener does not know.
type unknownPurpose struct{ net.Conn }

func (c unknownPurpose) Write(b []byte) (int, error) {
	if bytes.HasPrefix(b, append([]byte(magic), version, byte(Replication))) {
		b = slices.Clone(b)
		b[helloMinimum-1] = 255
	}
	return c.Conn.Write(b)
}

// A node that does not support Replication connections still gets its entries, without a warning in
// the log.
func TestReplicationToOlderNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var log bytes.Buffer
		leader, _ := startNetwork(t, "leader", testTimeout, func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, nil))
			c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				c, err := testkit.Dialer(t)(ctx, addr)
				return unknownPurpose{c}, err
			}
		})
		follower, target := startNetwork(t, "follower", testTimeout)
		p := openPipeline(t, leader, target)
		if _, ok := p.(*replicationConn); ok || log.Len() > 0 {
			t.Errorf("the pipeline is a %T; log: %s", p, &log)
		}
		replicate(t, p, follower)
	})
}

// Raft counts a response with Success toward the majority, even if there is an error too.
func TestFailedReplicationConfirmsNothing(t *testing.T) {
	for name, fail := range map[string]func(Network, raft.RPC){
		"Raft returns an error": func(_ Network, rpc raft.RPC) {
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, raft.ErrUnsupportedProtocol)
		},
		"Raft returns nothing": func(_ Network, rpc raft.RPC) { rpc.Respond(nil, nil) },
		"Raft stops":           func(n Network, _ raft.RPC) { _ = n.Close() },
		"no response":          nil,
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				leader, _ := startNetwork(t, "leader", testTimeout)
				follower, target := startNetwork(t, "follower", testTimeout)
				p := openPipeline(t, leader, target)
				if fail == nil {
					p.(*replicationConn).timeout = time.Second
				}
				if _, err := p.AppendEntries(sampleRequest(), new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
				if rpc := <-follower.Consumer(); fail != nil {
					fail(follower, rpc)
				}
				f := <-p.Consumer()
				if err := f.Error(); err == nil || f.Response().Success || errors.Is(err, os.ErrDeadlineExceeded) != (fail == nil) {
					t.Errorf("%+v, %v", f.Response(), err)
				}
				if _, err := p.AppendEntries(sampleRequest(), new(raft.AppendEntriesResponse)); err == nil {
					t.Error("the pipeline takes further requests")
				}
			})
		})
	}
}

// A node without clearance, such as an old disk image, acknowledges no entries.
func TestReplicationNeedsClearance(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _ := startNetwork(t, "leader", testTimeout)
		follower, target := startNetwork(t, "follower", testTimeout, func(c *Config) {
			c.ObtainClearance = func(context.Context, string) bool { return false }
		})
		p := openPipeline(t, leader, target)
		if _, err := p.AppendEntries(sampleRequest(), new(raft.AppendEntriesResponse)); err != nil {
			return // closed already
		}
		select {
		case <-follower.Consumer():
			t.Error("Raft got the entries")
		case f := <-p.Consumer():
			if f.Error() == nil {
				t.Error("the entries were acknowledged")
			}
		}
	})
}
