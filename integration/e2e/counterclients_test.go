//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/lincheck"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// counterClients increment and read one Redis key on all stores until they are stopped. They record
// every operation in a lincheck.Counter, which checks the history for linearizability.
type counterClients struct {
	*lincheck.Counter
	start time.Time
	stop  atomic.Bool
	wg    sync.WaitGroup
}

// startCounterClients starts n clients for each store.
func startCounterClients(stores []*procs.Node, n int, key string) *counterClients {
	c := &counterClients{start: time.Now()}
	c.Counter = lincheck.NewCounter(c.start)
	for i := range n * len(stores) {
		c.wg.Go(func() { c.run(stores[i%len(stores)].Redis, i, key) })
	}
	return c
}

// stopAndWait stops the clients and waits for them.
func (c *counterClients) stopAndWait() { c.stop.Store(true); c.wg.Wait() }

// awaitReplies waits until the clients have received n more replies.
func (c *counterClients) awaitReplies(t *testing.T, n int) {
	t.Helper()
	before := c.Answers()
	testkit.Await(t, func(context.Context) error {
		if got := c.Answers(); got < before+n {
			return fmt.Errorf("%d of %d more replies", got-before, n)
		}
		return nil
	})
}

// check stops the clients and fails the test if their history is not linearizable.
func (c *counterClients) check(t *testing.T, store *procs.Node) {
	t.Helper()
	c.stopAndWait()
	var final int64
	testkit.Await(t, func(ctx context.Context) error {
		r, err := respclient.Ask(ctx, store.Redis, "INCRBY", "n", "0")
		final = r.Int
		return err
	})
	answered, unknown, refused := c.Outcomes()
	t.Logf("%d replies, %d INCRs with unknown outcome, %d refused, counter %d", answered, unknown, refused, final)
	if err := c.Check(final, 0 /* no stale reads */); err != nil {
		t.Error(err)
	}
}

// clientTimeout is how long a client waits for a reply, for example from a paused node.
const clientTimeout = 6 * time.Second

// run is one client. It alternates between INCR and GET, beginning with INCR if i is even, and
// reconnects after a failure.
func (c *counterClients) run(addr string, i int, key string) {
	var conn *respclient.Conn
	defer func() {
		if conn != nil {
			_ = conn.Close()
		}
	}()
	for ; !c.stop.Load(); i++ {
		if conn == nil {
			ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
			next, err := respclient.Dial(ctx, addr)
			cancel()
			if err != nil {
				time.Sleep(10 * time.Millisecond)
				continue
			}
			conn = next
		}
		if !c.send(conn, i%2 == 0, key) {
			_ = conn.Close()
			conn = nil
		}
	}
}

// send sends one command and records its outcome. It returns false if the connection is not
// usable after that.
func (c *counterClients) send(conn *respclient.Conn, incr bool, key string) bool {
	command := "GET"
	if incr {
		command = "INCR"
	}
	op := c.Begin(incr)
	var r respclient.Reply
	err := conn.SetDeadline(time.Now().Add(clientTimeout))
	if err == nil {
		err = conn.Send(respclient.AppendCommand(nil, command, key))
	}
	if err == nil {
		r, err = conn.Read()
	}
	switch {
	case err != nil:
		c.End(op, lincheck.Unknown, 0)
		return false
	case r.Kind == '-' && strings.HasPrefix(r.Text, "UNCERTAIN"):
		c.End(op, lincheck.Unknown, 0)
	case r.Kind == '-':
		c.End(op, lincheck.Refused, 0)
		time.Sleep(2 * time.Millisecond) // the next attempt would be refused at once, too
	default:
		value, err := counterValue(r)
		if err != nil {
			c.End(op, lincheck.Unknown, 0)
			return false
		}
		c.End(op, lincheck.Answered, value)
	}
	return true
}

// counterValue returns the number in a reply, or 0 for a missing key.
func counterValue(r respclient.Reply) (int64, error) {
	if r.Kind == ':' || r.Nil {
		return r.Int, nil
	}
	return strconv.ParseInt(r.Text, 10, 64)
}

// A leader that was paused, killed or stopped must not return a value that has since been
// overwritten, and no acknowledged write may be lost. The pause is the hard case, because the
// leader resumes as if no time had passed.
func TestFormerLeadersServeNoStaleReads(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"without a lease": nil, "with a lease": {"--store-lease-reads"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab := procs.ForTest(t)
			cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3, StoreArgs: args})
			if err != nil {
				t.Fatal(err)
			}
			c := startCounterClients(cluster.Stores, 3, "n")
			defer c.stopAndWait()
			// Pause the leader three times, then kill it, then stop it.
			for i := range 5 {
				c.awaitReplies(t, 200)
				leader, err := cluster.WaitHealthy(testkit.Context(t))
				if err != nil {
					t.Fatal(err)
				}
				switch i {
				case 3:
					err = errors.Join(leader.Kill(), leader.Restart(testkit.Context(t)))
				case 4: // a graceful stop transfers the leadership first
					err = errors.Join(leader.Terminate(testkit.Context(t)), leader.Restart(testkit.Context(t)))
				default:
					pauseLeader(t, c, cluster, leader)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
			c.check(t, cluster.Stores[0])
		})
	}
}

// pauseLeader pauses a leader until a new leader acknowledges writes. Before resuming the old
// leader, it sends it reads, which must not return stale values. The old leader must also
// disconnect an idle client, so that the client finds the new leader.
func pauseLeader(t *testing.T, c *counterClients, cluster *procs.Cluster, leader *procs.Node) {
	t.Helper()
	idle, err := net.Dial("tcp", leader.Redis)
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	if _, err := idle.Write([]byte("PING\r\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := idle.Read(make([]byte, len("+PONG\r\n"))); err != nil {
		t.Fatal(err)
	}
	var readConns []*respclient.Conn
	for range 20 {
		conn, err := respclient.Dial(testkit.Context(t), leader.Redis)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		readConns = append(readConns, conn)
	}
	if err := leader.Pause(); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, func(ctx context.Context) error {
		next, err := cluster.Leader(ctx)
		if err == nil && next == leader {
			err = errors.New("the paused node is still reported as leader")
		}
		return err
	})
	c.awaitReplies(t, 50)
	// These commands are the first that the old leader reads when it resumes.
	var reads sync.WaitGroup
	for _, conn := range readConns {
		op := c.Begin(false /* a read */)
		if err := errors.Join(conn.SetDeadline(time.Now().Add(clientTimeout)), conn.Send(respclient.AppendCommand(nil, "GET", "n"))); err != nil {
			t.Fatal(err)
		}
		reads.Go(func() {
			if r, err := conn.Read(); err == nil && r.Kind == '$' {
				if value, err := counterValue(r); err == nil {
					c.End(op, lincheck.Answered, value)
				}
			}
		})
	}
	defer reads.Wait()
	if err := leader.Resume(); err != nil {
		t.Fatal(err)
	}
	_ = idle.SetReadDeadline(time.Now().Add(testkit.Patience))
	if n, err := idle.Read(make([]byte, 1)); n != 0 || errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
		t.Errorf("an idle client of the paused leader was not disconnected: %d bytes, %v", n, err)
	}
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// faultRounds returns how often a test repeats its faults: PINGD_FAULT_ROUNDS, or 1 by default.
func faultRounds() int {
	n := 1
	_, _ = fmt.Sscan(os.Getenv("PINGD_FAULT_ROUNDS"), &n)
	return max(1, n)
}
