package client

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests cover the client's connections. A fakeNode (startFake) is a server whose replies a
// function defines; replying(x) gives x to every command but PINGD. Instead of a reply, replyHang
// stays silent, replyClose closes the connection, and replyLate replies "late" once the channel
// release is closed.

// The byte slices in redigo's replies become strings, at any depth.
func TestBytesToStrings(t *testing.T) {
	for _, tc := range []struct{ reply, want any }{
		{nil, nil},
		{int64(1), int64(1)},
		{"OK", "OK"},
		{[]byte("a\x00b"), "a\x00b"},
		{[]any{[]byte("a"), nil, []any{[]byte("b"), int64(2)}}, []any{"a", nil, []any{"b", int64(2)}}},
	} {
		if got := bytesToStrings(tc.reply); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%#v: %#v, want %#v", tc.reply, got, tc.want)
		}
	}
}

// If a node accepts the connection but does not reply to AUTH, it has not received the command, so
// a write may go to the next node.
func TestWriteMovesOnAfterUnansweredAuth(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		paused, healthy := startFake(t, replying(replyHang)), startFake(t, replying("+OK\r\n"))
		c := connectWith(t, Config{Addrs: []string{paused.addr, healthy.addr}, Secrets: []string{"s"}, TryTimeout: 50 * time.Millisecond})
		if got := mustDo(t, c, "INCRBY", "k", 1); got != "OK" {
			t.Errorf("reply %v", got)
		}
		if paused.count("INCRBY") != 0 || paused.count("AUTH") == 0 {
			t.Error("the paused node should have received AUTH only")
		}
	})
}

// Cancelling the caller's context ends the wait at once, and no later command receives the late
// reply.
func TestCancelledCommand(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFake(t, func(args []string) string {
			switch args[0] {
			case "ECHO":
				return fmt.Sprintf("$%d\r\n%s\r\n", len(args[1]), args[1])
			case "SLOW":
				return replyLate
			}
			return ""
		})
		c := connectWith(t, Config{Addrs: []string{f.addr}, TryTimeout: time.Minute})
		mustDo(t, c, "ECHO", "warm")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { _, err := c.Do(ctx, "SLOW"); done <- err }()
		synctest.Wait()
		if f.count("SLOW") != 1 || len(done) > 0 {
			t.Error("the command is not waiting for its reply")
		}
		start := time.Now()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) || time.Since(start) != 0 {
			t.Errorf("cancelled: %v after %v", err, time.Since(start))
		}
		close(f.release)
		synctest.Wait()
		for i := range 3 {
			if got := mustDo(t, c, "ECHO", fmt.Sprint(i)); got != fmt.Sprint(i) {
				t.Errorf("reply %v to ECHO %d", got, i)
			}
		}
	})
}

// At most maxIdle connections are kept, however many commands run at the same time.
func TestIdleConnectionsAreLimited(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFake(t, replying(replyLate))
		c := connect(t, f.addr)
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				if _, err := c.Do(timeoutContext(t, 10*time.Second), "SET", fmt.Sprint(i), strings.Repeat("x", 1000)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait() // each command has a connection now
		close(f.release)
		wg.Wait()
		synctest.Wait()
		c.mu.Lock()
		n := c.nodes[f.addr]
		c.mu.Unlock()
		n.pool.mu.Lock()
		idle := len(n.pool.idle)
		n.pool.mu.Unlock()
		if idle != maxIdle {
			t.Errorf("%d idle connections", idle)
		}
	})
}

// BenchmarkOnceIncr measures one call that counts 50 visits.
func BenchmarkOnceIncr(b *testing.B) {
	reply := "*50\r\n" + strings.Repeat(":123456789\r\n", 50)
	f := startFake(b, replying(reply))
	c := connect(b, f.addr)
	tokens := make([]string, 50)
	for i := range tokens {
		tokens[i] = fmt.Sprintf("0123456789abcdef0123456789abcd%02d", i)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.OnceIncr(b.Context(), "hits", time.Minute, tokens); err != nil {
			b.Fatal(err)
		}
	}
}
