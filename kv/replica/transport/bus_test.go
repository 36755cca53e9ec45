package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Timeouts in fake time.
const (
	testTimeout      = 10 * time.Second
	handshakeTimeout = time.Second
)

// startBus runs a bus until the test ends. It echoes requests of kind 1, fails requests of kind 2
// and ignores all others.
func startBus(t testing.TB, id Identity, secret string, change ...func(*Config)) (*Bus, string) {
	t.Helper()
	ln := testkit.Listen(t)
	cfg := Config{
		Listener: ln, Dial: testkit.Dialer(t), Secrets: []string{secret}, Self: func() Identity { return id }, HandshakeTimeout: handshakeTimeout,
		Handler: func(_ context.Context, from Sender, kind byte, payload []byte, reply func(byte, []byte)) {
			switch kind {
			case 1:
				reply(StatusOK, append([]byte(from.Name+":"), payload...))
			case 2:
				reply(StatusError, []byte("no"))
			}
		},
	}
	for _, c := range change {
		c(&cfg)
	}
	b := New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); b.Serve(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	testkit.Eventually(t, "the bus to serve", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.ctx != nil
	})
	return b, ln.Addr().String()
}

// A handshake needs a shared secret. Only Control connections may cross clusters, and Raft's
// connections are refused until Raft runs.
func TestHandshake(t *testing.T) {
	cases := []struct {
		name             string
		secret1, secret2 string // of the dialer and of the listener
		cluster1         string // of the dialer; the listener belongs to "c"
		purpose          Purpose
		want             error
	}{
		{"control without a cluster", "s", "s", "", Control, nil},
		{"control between clusters", "s", "s", "other", Control, nil},
		{"forward in one cluster", "s", "s", "c", Forward, nil},
		{"no secret on both sides", "", "", "c", Forward, nil},
		{"forward between clusters", "s", "s", "other", Forward, ErrCluster},
		{"forward without a cluster", "s", "s", "", Forward, ErrCluster},
		{"raft before raft runs", "s", "s", "c", Raft, ErrRefused},
		{"replication before raft runs", "s", "s", "c", Replication, ErrRefused},
		{"replication between clusters", "s", "s", "other", Replication, ErrCluster},
		{"wrong secret", "s", "S", "c", Control, ErrSecret},
		{"only the listener has a secret", "", "s", "c", Control, ErrSecret},
		{"only the dialer has a secret", "s", "", "c", Control, ErrSecret},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				b1, _ := startBus(t, Identity{Cluster: c.cluster1, Name: "one", Instance: "i1"}, c.secret1)
				_, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "i2"}, c.secret2)
				cl, err := b1.Connect(testkit.Context(t), addr, c.purpose)
				if !errors.Is(err, c.want) {
					t.Fatalf("error %v, want %v", err, c.want)
				}
				if err != nil {
					return
				}
				defer cl.Close()
				if cl.Peer != (Identity{Cluster: "c", Name: "two", Instance: "i2"}) {
					t.Fatalf("peer %+v", cl.Peer)
				}
				got, err := cl.Call(testkit.Context(t), 1, []byte("hello"))
				if err != nil || string(got) != "one:hello" {
					t.Fatalf("%q, %v", got, err)
				}
			})
		})
	}
}

func TestProofsCannotBeReflected(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// A peer that sends back the proof it received does not know the secret.
		_, addr := startBus(t, Identity{Cluster: "c", Name: "n", Instance: "i"}, "secret")
		c := testkit.Dial(t, addr)
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		hello := append([]byte(magic), version, byte(Control))
		hello = appendRandom(appendIdentity(hello, Identity{Cluster: "c", Name: "x", Instance: "y"}), nonceLen)
		_, _ = c.Write(hello)
		response := make([]byte, 1+3+len("cni")+nonceLen+32) // status, three fields with their lengths, nonce, proof
		if _, err := io.ReadFull(c, response); err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write(response[len(response)-32:])
		var status [1]byte
		if _, err := io.ReadFull(c, status[:]); err == nil && status[0] == statusOK {
			t.Fatal("the reflected proof was accepted")
		}
	})
}

func TestGarbageClosesConnection(t *testing.T) {
	noise := make([]byte, 1<<16)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	hello := append([]byte(magic), version, byte(Control))
	cases := map[string][]byte{
		"nothing":       nil,
		"one byte":      {'P'},
		"HTTP":          []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"Redis":         []byte("*1\r\n$4\r\nPING\r\n"),
		"noise":         noise,
		"later version": append([]byte(magic), 200, 1),
		"no purpose":    append([]byte(magic), version, 77),
		"half a hello":  append(bytes.Clone(hello), 3, 'a', 'b'),
		"no proof":      appendRandom(appendIdentity(bytes.Clone(hello), Identity{Cluster: "c", Name: "n", Instance: "i"}), nonceLen),
		"noise as proof": append(
			appendRandom(appendIdentity(bytes.Clone(hello), Identity{Cluster: "c", Name: "n", Instance: "i"}), nonceLen), noise...),
	}
	for name, garbage := range cases {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				b, addr := startBus(t, Identity{Cluster: "c", Name: "n", Instance: "i"}, "secret")
				c := testkit.Dial(t, addr)
				// The bus closes the connection, at the latest when the handshake times out.
				_ = c.SetDeadline(time.Now().Add(handshakeTimeout + time.Nanosecond))
				_, _ = c.Write(garbage)
				if n, err := io.Copy(io.Discard, c); n > 512 || errors.Is(err, os.ErrDeadlineExceeded) {
					t.Fatalf("%d bytes, %v", n, err)
				}
				cl, err := b.Connect(testkit.Context(t), addr, Control)
				if err != nil {
					t.Fatalf("the bus does not accept connections: %v", err)
				}
				cl.Close()
			})
		})
	}
}

// A frame that announces more bytes than arrive, or more than the limit, is rejected.
func TestFalseFrameLength(t *testing.T) {
	header := appendFrameHeader(nil, MaxFrame, 1, 1)
	n := testing.AllocsPerRun(10, func() {
		_, _, payload, err := readFrame(io.MultiReader(bytes.NewReader(header), strings.NewReader("few")), MaxFrame)
		if err == nil || len(payload) > 0 {
			t.Error("a truncated frame was accepted")
		}
	})
	if n > 20 {
		t.Errorf("%v allocations", n)
	}
	if _, _, _, err := readFrame(bytes.NewReader(appendFrameHeader(nil, MaxFrame+1, 1, 1)), MaxFrame); err == nil {
		t.Error("a frame beyond the limit was read")
	}
}

func TestManyCallsShareOneConnection(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		_, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		pool := b.NewPool(Control)
		defer pool.Close()
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				for j := range 20 {
					cl, err := pool.Get(testkit.Context(t), "two", addr)
					if err != nil {
						t.Error(err)
						return
					}
					text := fmt.Sprint(i, j)
					got, err := cl.Call(testkit.Context(t), 1, []byte(text))
					if err != nil || string(got) != "one:"+text {
						t.Errorf("%q, %v", got, err)
					}
				}
			})
		}
		wg.Wait()
		cl, _ := pool.Get(testkit.Context(t), "two", addr)
		if _, err := cl.Call(testkit.Context(t), 2, nil); err == nil || err.Error() != "no" {
			t.Errorf("got error %v, want the handler's error", err)
		}
		if pool.TryGet(testkit.Context(t), "two", addr) != cl {
			t.Error("TryGet returned a different connection than Get")
		}
		pool.Drop("two", addr)
		<-cl.Done()
		if err := cl.Start(1, nil, func(byte, []byte, error) { t.Error("the callback was called although Start failed") }); !errors.Is(err, ErrLost) {
			t.Errorf("got error %v, want ErrLost", err)
		}
	})
}

// A request that is sent only once must reach a node that is not connected yet. But the sender must
// not wait again and again for a node that does not respond.
func TestFirstConnectionIsAwaited(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		_, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		pool := b.NewPool(Control)
		defer pool.Close()
		cl := pool.TryGetFirst(testkit.Context(t), "two", addr, testkit.Patience)
		if cl == nil {
			t.Fatal("not connected")
		}
		cl.Close()
		<-cl.Done()
		if cl = pool.TryGetFirst(testkit.Context(t), "two", addr, testkit.Patience); cl == nil {
			t.Error("not connected after the connection ended")
		}
		to := testkit.Listen(t).Addr().String() // accepts, but never responds
		if _, err := pool.Get(testkit.Context(t), "three", to); err == nil {
			t.Fatal("connected to a listener that never responds")
		}
		time.Sleep(retryDial)
		began := time.Now()
		if pool.TryGetFirst(context.Background(), "three", to, testkit.Patience) != nil {
			t.Error("connected to a listener that never responds")
		}
		if time.Since(began) > 0 || pool.lookup(testkit.Context(t), endpoint{"three", to}).expectSuccess {
			t.Error("TryGetFirst waits for a peer whose last dial failed")
		}
	})
}

// A dial for a named node fails if another node is at its address, both in a Pool and for Raft.
func TestOtherNodeAtAddress(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		other, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		pool := b.NewPool(Control)
		defer pool.Close()
		if _, err := pool.Get(testkit.Context(t), "three", addr); !errors.Is(err, ErrOtherNode) {
			t.Errorf("got error %v, want ErrOtherNode", err)
		}
		if cl, err := pool.Get(testkit.Context(t), "", addr); err != nil || cl.Peer.Name != "two" {
			t.Errorf("any node: %v", err)
		}
		s, in := b.newRaftStream("one:1", 0, &testRaft{}), other.newRaftStream("two:2", 0, &testRaft{})
		got := make(chan error, 1)
		go func() { // the refused connection arrives first
			for range 2 {
				c, err := in.Accept()
				if err != nil {
					got <- err
					return
				}
				_ = c.Close()
			}
			got <- nil
		}()
		if _, err := s.Dial(Target("three", addr), testTimeout); !errors.Is(err, ErrOtherNode) {
			t.Errorf("got error %v, want ErrOtherNode", err)
		}
		c, err := s.Dial(Target("two", addr), testTimeout)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

// A connection accepts maxCalls requests without a reply, and fails them with ErrLost when it
// closes. The peer ignores requests of kind 3.
func TestLostConnectionFailsCalls(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		peer, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		cl, err := b.Connect(testkit.Context(t), addr, Control)
		if err != nil {
			t.Fatal(err)
		}
		lost := make(chan error, 1)
		if err := cl.Start(3, nil, func(_ byte, _ []byte, err error) { lost <- err }); err != nil {
			t.Fatal(err)
		}
		for range maxCalls - 1 {
			if err := cl.Start(3, nil, func(byte, []byte, error) {}); err != nil {
				t.Fatal(err)
			}
		}
		if err := cl.Start(3, nil, func(byte, []byte, error) {}); !errors.Is(err, ErrBusy) {
			t.Fatalf("got error %v, want ErrBusy", err)
		}
		peer.Shutdown()
		if err := <-lost; !errors.Is(err, ErrLost) {
			t.Fatalf("got error %v, want ErrLost", err)
		}
	})
}

func TestRaftStreams(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b1, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		b2, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		s1, s2 := b1.newRaftStream("one:1", 0, &testRaft{}), b2.newRaftStream("two:2", 0, &testRaft{})
		if s2.Addr().String() != "two:2" || s2.Addr().Network() != "tcp" {
			t.Fatal(s2.Addr())
		}
		got := make(chan string, 1)
		go func() {
			c, err := s2.Accept()
			if err != nil {
				got <- err.Error()
				return
			}
			b, _ := io.ReadAll(c)
			_ = c.Close()
			got <- string(b)
		}()
		c, err := s1.Dial(Target("two", addr), testTimeout)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write([]byte("entries"))
		_ = c.Close()
		if s := <-got; s != "entries" {
			t.Fatalf("read %q, want entries", s)
		}
		_ = s2.Close()
		if _, err := s2.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Fatal(err)
		}
	})
}

// A node refuses Raft connections for exactly the given delay after its start.
func TestRaftStreamDelay(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b1, _ := startBus(t, Identity{Cluster: "c", Name: "one", Instance: "1"}, "s")
		b2, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "s")
		const wait = 300 * time.Millisecond
		s1, s2 := b1.newRaftStream("one:1", 0, &testRaft{}), b2.newRaftStream("two:2", wait, &testRaft{})
		accepted := make(chan error, 1)
		go func() {
			c, err := s2.Accept()
			if err == nil {
				_ = c.Close()
			}
			accepted <- err
		}()
		time.Sleep(wait - time.Nanosecond)
		if _, err := s1.Dial(Target("two", addr), testTimeout); !errors.Is(err, ErrRefused) {
			t.Fatalf("just before the end of the delay: %v", err)
		}
		time.Sleep(time.Nanosecond)
		c, err := s1.Dial(Target("two", addr), testTimeout)
		if err != nil {
			t.Fatalf("at the end of the delay: %v", err)
		}
		_ = c.Close()
		if err := <-accepted; err != nil {
			t.Error(err)
		}
	})
}
