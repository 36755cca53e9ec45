package kv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/client"
	"pingd/kv/replica"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// singleNodeConfig returns the configuration of a cluster of one node.
func singleNodeConfig(t *testing.T, dir string) Config {
	t.Helper()
	redis, raft := testkit.Listen(t), testkit.Listen(t)
	cfg := Config{
		Name: "s1", Dir: dir, Redis: redis, Raft: raft, Reserve: -1, // the free space of the real disk does not matter
		Advertised: Addresses{Redis: redis.Addr().String(), Raft: raft.Addr().String()},
	}
	if testkit.Simulated(t) {
		cfg.Dial, cfg.DialBus = dialerOf(t), testkit.Dialer(t)
	}
	return cfg
}

// dialerOf returns a Config.Dial for the network of the test.
func dialerOf(t *testing.T) func(ctx context.Context, addr, name string) (net.Conn, error) {
	dial := testkit.Dialer(t)
	return func(ctx context.Context, addr, _ string) (net.Conn, error) { return dial(ctx, addr) }
}

// startNode runs a node until the test ends. stop stops the node earlier and returns the result of
// Run.
func startNode(t *testing.T, cfg Config) (n *Node, stop func() error) {
	t.Helper()
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stop = sync.OnceValue(func() error { cancel(); return <-done })
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Errorf("stop %s: %v", cfg.Name, err)
		}
	})
	testkit.Await(t, func(context.Context) error { return n.Ready() })
	return n, stop
}

// listens reports whether addr accepts connections.
func listens(t *testing.T, addr string) bool {
	c, err := testkit.Dialer(t)(t.Context(), addr)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// connection is a connection to a node.
type connection struct {
	t *testing.T
	net.Conn
	reader *bufio.Reader
}

func dial(t *testing.T, n *Node) *connection {
	t.Helper()
	c := testkit.Dial(t, n.Addrs()["redis"])
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	return &connection{t: t, Conn: c, reader: bufio.NewReader(c)}
}

// ask sends a line and returns the first line of the reply.
func (c *connection) ask(line string) string {
	c.t.Helper()
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
	reply, err := c.reader.ReadString('\n')
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	return strings.TrimSuffix(reply, "\r\n")
}

// TestStopAndStart runs a node twice in the same directory. Acknowledged writes survive, the status
// is correct, and no connection or listener is left open.
func TestStopAndStart(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		for run := range 2 {
			n, stop := startNode(t, singleNodeConfig(t, dir))
			c := dial(t, n)
			if got, want := c.ask("INCR visits"), []string{":1", ":2"}[run]; got != want {
				t.Errorf("run %d: %s, want %s", run, got, want)
			}
			s, ok := n.Status().(Status)
			if !ok || !s.Raft.Ready || s.Data.Keys[0] != 1 || s.Data.Bytes == 0 {
				t.Errorf("run %d: status %+v", run, s)
			}
			if n.Replica() == nil || n.Addrs()["raft"] == "" {
				t.Errorf("run %d: addresses %v", run, n.Addrs())
			}
			if err := stop(); err != nil {
				t.Errorf("run %d: %v", run, err)
			}
			if _, err := c.reader.ReadByte(); err == nil {
				t.Errorf("run %d: the connection outlived the node", run)
			}
			if listens(t, n.Addrs()["redis"]) {
				t.Errorf("run %d: the port is still open", run)
			}
		}
	})
}

// The server stops before the replica, so commands in flight are committed and get their replies.
// Every acknowledged write survives a restart.
func TestStopRepliesToCommandsInFlight(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n, stop := startNode(t, singleNodeConfig(t, dir))
		c := dial(t, n)
		const commands = 2000
		if _, err := io.WriteString(c, strings.Repeat("INCR n\r\n", commands)); err != nil {
			t.Fatal(err)
		}
		replies := 0
		next := func() bool {
			line, err := c.reader.ReadString('\n')
			if err != nil {
				return false
			}
			replies++
			if want := fmt.Sprintf(":%d\r\n", replies); line != want {
				t.Fatalf("reply %d: %q", replies, line)
			}
			return true
		}
		next() // the commands are being served
		if err := stop(); err != nil {
			t.Error(err)
		}
		for next() {
		}
		n, stop = startNode(t, singleNodeConfig(t, dir))
		var kept int
		if _, err := fmt.Sscanf(dial(t, n).ask("INCRBY n 0"), ":%d", &kept); err != nil || replies < 1 || kept < replies || kept > commands {
			t.Errorf("%d replies, %d writes kept of %d, %v", replies, kept, commands, err)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// closeObserver is a listener that calls closing before it closes.
type closeObserver struct {
	net.Listener
	closing func()
}

func (l closeObserver) Close() error {
	l.closing()
	return l.Listener.Close()
}

// A stopping leader transfers leadership before it closes its port, because clients that find a
// closed port may back off before they look for the new leader.
func TestAnotherNodeLeadsBeforeThePortCloses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var nodes []*Node
		otherNodeLeads := make(chan bool, 1)
		nodes, stops := startCluster(t, 3, func(cfg *Config) {
			if cfg.Name == "s1" {
				cfg.Redis = closeObserver{Listener: cfg.Redis, closing: sync.OnceFunc(func() {
					otherNodeLeads <- slices.ContainsFunc(nodes, func(n *Node) bool { return n != nodes[0] && n.Replica().IsLeader() })
				})}
			}
		})
		if err := stops[0](); err != nil {
			t.Error(err)
		}
		if !<-otherNodeLeads {
			t.Error("no other node led when the port was closed")
		}
	})
}

// If the context is canceled before Run is called, the node stops without an error.
func TestRunWithCanceledContext(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n, err := New(singleNodeConfig(t, t.TempDir()))
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Ready(); !errors.Is(err, ErrNoLeader) {
			t.Errorf("before it runs: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.Run(ctx); err != nil {
			t.Error(err)
		}
	})
}

// Close releases the data directory of a node that has never run.
func TestCloseWithoutRun(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		for range 2 { // the second node needs the directory to be unlocked
			n, err := New(singleNodeConfig(t, dir))
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// If New fails, it closes both listeners and unlocks the directory.
func TestNewFails(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		lockedDir := t.TempDir()
		owner, err := New(singleNodeConfig(t, lockedDir))
		if err != nil {
			t.Fatal(err)
		}
		defer owner.Close()
		for name, breakConfig := range map[string]func(*Config){
			"a directory that is a file": func(c *Config) { c.Dir = filepath.Join(file, "below") },
			"a directory that is in use": func(c *Config) { c.Dir = lockedDir },
			"an unknown log store":       func(c *Config) { c.LogStore = "paper" },
		} {
			cfg := singleNodeConfig(t, t.TempDir())
			breakConfig(&cfg)
			n, err := New(cfg)
			if err == nil {
				t.Errorf("%s: no error", name)
				_ = n.Close()
			}
			for _, l := range []net.Listener{cfg.Redis, cfg.Raft} {
				if listens(t, l.Addr().String()) {
					t.Errorf("%s: %s still listens", name, l.Addr())
				}
			}
		}
	})
}

// Discovery through a server that is not a pingd node fails with an error that names the address.
func TestDiscoverInvalidReplies(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for name, reply := range map[string]string{
			"unexpected JSON":  "$2\r\n[]\r\n",
			"invalid JSON":     "$3\r\n{,}\r\n",
			"a number":         ":1\r\n",
			"an error":         "-ERR unknown command 'PINGD'\r\n",
			"another protocol": "HTTP/1.1 400 Bad Request\r\n\r\n",
			"a huge length":    "$999999999999\r\nx",
			"nothing":          "",
		} {
			l := testkit.Listen(t)
			var conns sync.WaitGroup
			var asked atomic.Bool
			conns.Go(func() {
				// A fake server, which recognizes commands by single lines and sends reply for
				// PINGD PEER.
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					conns.Go(func() {
						defer c.Close()
						lines := bufio.NewScanner(c)
						for lines.Scan() {
							switch lines.Text() {
							case "PEER":
								asked.Store(true)
								_, _ = io.WriteString(c, reply)
								return
							case "PING":
								_, _ = io.WriteString(c, "+PONG\r\n")
							case "HELLO", "CLIENT", "MEMBERS":
								_, _ = io.WriteString(c, "-ERR unknown command\r\n")
							}
						}
					})
				}
			})
			d := &discoverer{client.Config{Dial: dialerOf(t)}}
			addr := l.Addr().String()
			peers, err := d.peers(t.Context(), addr)
			if !asked.Load() || err == nil || len(peers) > 0 || !strings.Contains(err.Error(), addr) {
				t.Errorf("%s: asked %t, %v, %v", name, asked.Load(), peers, err)
			}
			_ = l.Close()
			conns.Wait()
		}
	})
}

// When all nodes are stopped together, pending commands do not delay the stop by waiting for a new
// leader.
func TestStoppingAllNodesDoesNotWaitForALeader(t *testing.T) {
	for name, numStopped := range map[string]int{"both other nodes have stopped": 2, "one other node is still stopping": 1} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				nodes, stops := startCluster(t, 3)
				last := nodes[2]
				testkit.Eventually(t, "responses of all nodes", func() bool {
					return !slices.ContainsFunc(last.Replica().Status().Members, func(m replica.Member) bool { return m.Applied == 0 })
				})
				for _, n := range nodes[1:] {
					n.Replica().PrepareStop(t.Context()) // as if all nodes got the signal at the same time
				}
				stop := func(list []func() error) {
					for _, stop := range list {
						if err := stop(); err != nil {
							t.Error(err)
						}
					}
				}
				stop(stops[:numStopped])
				received := func() int64 { return last.Status().(Status).Redis.BytesIn }
				c, before := dial(t, last), received()
				// A write might still be sent to the stopped leader, and have an unknown outcome.
				if _, err := io.WriteString(c, "GET n\r\n"); err != nil {
					t.Fatal(err)
				}
				testkit.Eventually(t, "the command", func() bool { return received() > before })
				stop(stops[2:])
				if reply, err := c.reader.ReadString('\n'); reply != "-"+replica.ErrClosed.Error()+"\r\n" {
					t.Errorf("%q, %v", reply, err)
				}
				stop(stops[numStopped:2])
			})
		})
	}
}
