package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests cover retries and errors. A fakeNode (startFake) is a server whose replies a function
// defines; replying(x) gives x to every command but PINGD. Instead of a reply, replyHang stays
// silent, replyClose closes the connection, and replyLate replies "late" once the channel release
// is closed.
//
// withSimRedis and startSimRedis(machine, password) run a stand-in for Redis in fake time. The
// functions named check... also run against a real Redis in TestWithRealRedis.

// New refuses a missing or malformed address, with a hint where possible.
func TestNewChecksAddresses(t *testing.T) {
	for _, tc := range []struct {
		addrs []string
		want  string
	}{
		{nil, "hint: --join=127.0.0.1:6379"},
		{[]string{"h1"}, "hint: --join=h1:6379"},
		{[]string{"h1:6379", "::1"}, `"::1" is not host:port`},
	} {
		if _, err := New(Config{Addrs: tc.addrs}); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%v: %v, want %q in it", tc.addrs, err, tc.want)
		}
	}
}

// Do returns each kind of reply as the documented Go type, and an error reply as a *ReplyError.
func TestReplies(t *testing.T) { withSimRedis(t, checkReplies) }

func checkReplies(t *testing.T, addr string) {
	c := connect(t, addr)
	for _, tc := range []struct {
		args []any
		want any
	}{
		{[]any{"SET", "k", "v"}, "OK"},
		{[]any{"GET", "k"}, "v"},
		{[]any{"GET", "none"}, nil},
		{[]any{"INCR", "n"}, int64(1)},
		{[]any{"MGET", "k", "none", "n"}, []any{"v", nil, "1"}},
	} {
		if got := mustDo(t, c, tc.args...); fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", tc.want) {
			t.Errorf("%v: %#v, want %#v", tc.args, got, tc.want)
		}
	}
	_, err := c.Do(testkit.Context(t), "INCR", "k")
	var reply *ReplyError
	if !errors.As(err, &reply) || !reply.Definite() || err.Error() != "INCR: ERR value is not an integer or out of range" {
		t.Errorf("INCR of a word: %v", err)
	}
}

// For each way in which the first node can fail, the test checks the delay and whether the second
// node gets the command.
func TestSecondNodeIsTried(t *testing.T) {
	ok := replying("$2\r\nok\r\n")
	for _, tc := range []struct {
		name  string
		first string // reply of the first node; empty = nothing listens there
		args  []any
		err   error // nil means that the second node's reply is expected
		delay time.Duration
	}{
		{"killed, read", "", []any{"GET", "k"}, nil, 0},
		{"killed, write", "", []any{"SET", "k", "v"}, nil, 0},
		{"paused, read", replyHang, []any{"GET", "k"}, nil, DefaultTryTimeout / 3},
		{"broken, read", replyClose, []any{"GET", "k"}, nil, 0},
		{"broken, write", replyClose, []any{"INCR", "k"}, ErrUncertain, 0},
		{"no leader", "-CLUSTERDOWN no leader\r\n", []any{"INCR", "k"}, nil, 0},
		{"loading", "-LOADING Redis is loading the dataset in memory\r\n", []any{"INCR", "k"}, nil, 0},
		{"read only", "-READONLY You can't write against a read only replica.\r\n", []any{"INCR", "k"}, nil, 0},
		{"moved", "-MOVED 1 127.0.0.1:1\r\n", []any{"INCR", "k"}, nil, 0},
		{"too many clients", "-ERR max number of clients reached\r\n", []any{"INCR", "k"}, nil, 0},
		{"uncertain, read", "-UNCERTAIN leader lost\r\n", []any{"GET", "k"}, nil, 0},
		{"uncertain, write", "-UNCERTAIN leader lost\r\n", []any{"INCR", "k"}, ErrUncertain, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				addr := testkit.Addr(t)
				if tc.first != "" {
					addr = startFake(t, replying(tc.first)).addr
				}
				second := startFake(t, ok)
				c := connect(t, addr, second.addr)
				start := time.Now()
				got, err := c.Do(testkit.Context(t), tc.args...)
				took := time.Since(start)
				wrongReply := tc.err == nil && got != "ok"
				if !errors.Is(err, tc.err) || wrongReply {
					t.Errorf("%v %v, want %v", got, err, tc.err)
				}
				if took != tc.delay {
					t.Errorf("took %v, want %v", took, tc.delay)
				}
				if sent := second.count(tc.args[0].(string)) > 0; sent != (tc.err == nil) {
					t.Errorf("the second node got the command: %v", sent)
				}
			})
		})
	}
}

// A paused node is tried once and then avoided.
func TestPausedNodeIsAvoided(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		paused, healthy := startFake(t, replying(replyHang)), startFake(t, replying("+ok\r\n"))
		c := connect(t, paused.addr, healthy.addr)
		for range 20 {
			mustDo(t, c, "GET", "k")
		}
		time.Sleep(avoidSilent - time.Millisecond)
		mustDo(t, c, "GET", "k")
		if n := paused.count("GET"); n != 1 {
			t.Errorf("the paused node got %d commands while it was avoided, want 1", n)
		}
		time.Sleep(time.Millisecond)
		mustDo(t, c, "GET", "k")
		if n := paused.count("GET"); n != 2 {
			t.Errorf("the paused node got %d commands after %v, want 2", n, avoidSilent)
		}
	})
}

// A server that pauses after it has replied delays only the first read.
func TestServerPausesAfterAReply(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := startSimRedis(t, "10.0.0.1", ""), startSimRedis(t, "10.0.0.2", "")
		c := connect(t, a.addr, b.addr)
		mustDo(t, c, "SET", "k", "v")
		synctest.Wait()
		testkit.Network(t).Freeze("10.0.0.1")
		for i, want := range []time.Duration{DefaultTryTimeout / 3, 0} {
			start := time.Now()
			mustDo(t, c, "GET", "k")
			if took := time.Since(start); took != want {
				t.Errorf("read %d took %v, want %v", i, took, want)
			}
		}
	})
}

// A command with a token is retried after any failure.
func TestOnceIsRetried(t *testing.T) {
	for _, reply := range []string{"-UNCERTAIN leader lost\r\n", replyClose, replyHang, "-CLUSTERDOWN no leader\r\n"} {
		t.Run(strings.Fields(reply)[0], func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				first, second := startFake(t, replying(reply)), startFake(t, replying(":7\r\n"))
				c := connectWith(t, Config{Addrs: []string{first.addr, second.addr}, TryTimeout: 100 * time.Millisecond})
				got, err := c.Once(timeoutContext(t, 5*time.Second), time.Minute, "tok", "INCR", "k")
				if err != nil || got != int64(7) {
					t.Fatalf("%v %v", got, err)
				}
				for i, f := range []*fakeNode{first, second} {
					if !f.received("ONCE", "tok", "60000", "INCR", "k") {
						t.Errorf("node %d did not get the command", i)
					}
				}
			})
		})
	}
}

// The server counts each token once, as pingd does, and loses some replies.
func TestOnceIncrWithLostReplies(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		numbers, next, calls := map[string]int{}, 0, 0
		f := startFake(t, func(args []string) string {
			if args[0] != "ONCEINCR" {
				return ""
			}
			calls++
			reply := fmt.Sprintf("*%d\r\n", len(args)-3)
			for _, tok := range args[3:] {
				if numbers[tok] == 0 {
					next++
					numbers[tok] = next
				}
				reply += fmt.Sprintf(":%d\r\n", numbers[tok])
			}
			switch calls % 3 {
			case 1:
				return replyClose // counted without a reply
			case 2:
				return "-UNCERTAIN leader lost\r\n"
			}
			return reply
		})
		c := connect(t, f.addr)
		for i := range 5 {
			// The first attempt counts the tokens, but only the third gets a reply.
			tokens := []string{fmt.Sprint("a", i), fmt.Sprint("b", i)}
			got, err := c.OnceIncr(timeoutContext(t, 5*time.Second), "hits", time.Minute, tokens)
			if want := []int64{int64(2*i + 1), int64(2*i + 2)}; err != nil || !slices.Equal(got, want) {
				t.Fatalf("%v %v, want %v", got, err, want)
			}
		}
	})
}

// OnceIncr refuses a reply that does not have one integer for each token.
func TestOnceIncrChecksTheReply(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, reply := range []string{"+OK\r\n", "*1\r\n:1\r\n", "*2\r\n:1\r\n$1\r\nx\r\n"} {
			c := connect(t, startFake(t, replying(reply)).addr)
			if got, err := c.OnceIncr(timeoutContext(t, time.Second), "k", time.Minute, []string{"a", "b"}); err == nil {
				t.Errorf("reply %q gave %v", reply, got)
			}
		}
	})
}

// A wrong password fails every kind of call without retries, with a hint for the operator.
func TestWrongPasswordIsReportedAtOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		start := time.Now()
		checkWrongPassword(t, startSimRedis(t, "10.0.0.1", "right").addr)
		if took := time.Since(start); took != 0 {
			t.Errorf("took %v", took)
		}
	})
}

// checkWrongPassword needs a server with the password "right".
func checkWrongPassword(t *testing.T, addr string) {
	for _, tc := range []struct{ secret, hint string }{
		{"wrong", "the same password"},
		{"", "--secret-file=FILE"},
	} {
		var secrets []string
		if tc.secret != "" {
			secrets = []string{tc.secret, "also wrong"}
		}
		c := connectWith(t, Config{Addrs: []string{addr}, Secrets: secrets})
		_, err := c.Do(testkit.Context(t), "GET", "k")
		if !errors.Is(err, ErrAuth) || !strings.Contains(err.Error(), "\nhint: ") || !strings.Contains(err.Error(), tc.hint) {
			t.Errorf("secret %q: %v", tc.secret, err)
		}
		noop := func(map[string]string) { t.Error("Watch called back") }
		if err := c.Watch(testkit.Context(t), "/p/", noop); !errors.Is(err, ErrAuth) {
			t.Errorf("Watch: %v", err)
		}
		if err := c.Lease(testkit.Context(t), "k", "v", time.Second); !errors.Is(err, ErrAuth) {
			t.Errorf("Lease: %v", err)
		}
		if tc.secret == "" {
			continue // Redis reports the unknown command PINGD before the missing password
		}
		if _, err := Peers(testkit.Context(t), forTier(t, Config{Addrs: []string{addr}, Secrets: secrets})); !errors.Is(err, ErrAuth) {
			t.Errorf("Peers: %v", err)
		}
	}
	c := connectWith(t, Config{Addrs: []string{addr}, Secrets: []string{"old", "right"}})
	mustDo(t, c, "SET", "k", "v")
}

// At the deadline the error shows whether the command may have run.
func TestErrorAtTheDeadline(t *testing.T) {
	for _, tc := range []struct {
		name  string
		reply string
		kind  error
	}{
		{"no listener", "", ErrUnavailable},
		{"no leader", "-CLUSTERDOWN no leader\r\n", ErrUnavailable},
		{"no reply", replyHang, ErrUncertain},
		{"connection closed", replyClose, ErrUncertain},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				addr := testkit.Addr(t)
				if tc.reply != "" {
					addr = startFake(t, replying(tc.reply)).addr
				}
				c := connectWith(t, Config{Addrs: []string{addr}, TryTimeout: 30 * time.Millisecond})
				start := time.Now()
				_, err := c.Once(timeoutContext(t, 200*time.Millisecond), time.Minute, "t", "INCR", "k")
				if took := time.Since(start); took != 200*time.Millisecond {
					t.Errorf("took %v", took)
				}
				var call *CallError
				if !errors.Is(err, tc.kind) || !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, &call) {
					t.Fatalf("error %v", err)
				}
				if call.Definite() != (tc.kind == ErrUnavailable) || call.Command != "ONCE" {
					t.Errorf("definite %v, command %s", call.Definite(), call.Command)
				}
			})
		})
	}
}

// Commands succeed soon after the store has restarted.
func TestStoreRestarts(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFake(t, replying("-CLUSTERDOWN no leader\r\n"))
		c := connect(t, f.addr)
		done := make(chan error, 1)
		go func() {
			_, err := c.Do(t.Context(), "INCR", "k")
			done <- err
		}()
		testkit.Eventually(t, "a few tries", func() bool { return f.count("INCR") > 3 })
		time.Sleep(time.Second) // the pause between tries reaches its maximum
		f.setHandler(replying(":1\r\n"))
		start := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > backoffMax {
			t.Errorf("the command succeeded %v after the restart", took)
		}
	})
}

// Close may be called twice, and all later calls return ErrClosed.
func TestCloseIsFinal(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connect(t, startFake(t, replying("+OK\r\n")).addr)
		mustDo(t, c, "SET", "k", "v")
		for range 2 {
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Do(timeoutContext(t, time.Second), "GET", "k"); !errors.Is(err, ErrClosed) {
			t.Errorf("Do: %v", err)
		}
		if err := c.Watch(timeoutContext(t, time.Second), "p", func(map[string]string) {}); !errors.Is(err, ErrClosed) {
			t.Errorf("Watch: %v", err)
		}
		if err := c.Lease(timeoutContext(t, time.Second), "k", "v", time.Second); !errors.Is(err, ErrClosed) {
			t.Errorf("Lease: %v", err)
		}
	})
}

// Nothing is logged while a store that started together with its client elects a leader.
func TestStartupFailuresAreNotLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var log bytes.Buffer
		tries := 0
		f := startFake(t, func([]string) string {
			tries++
			if tries < 5 {
				return "-CLUSTERDOWN no leader\r\n"
			}
			return "+OK\r\n"
		})
		c := connectWith(t, Config{Addrs: []string{f.addr}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		mustDo(t, c, "SET", "k", "v")
		if log.Len() > 0 {
			t.Errorf("logged at a healthy start:\n%s", log.String())
		}
		f.setHandler(replying(replyClose))
		if _, err := c.Do(timeoutContext(t, 5*time.Second), "SET", "k", "v"); err == nil {
			t.Fatal("no error")
		}
		if !strings.Contains(log.String(), "store node failed") {
			t.Errorf("a failure after the start is not logged:\n%s", log.String())
		}
	})
}

// A store that is still unreachable after the grace period at startup is logged exactly once.
func TestStoreThatNeverStartsIsLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var log bytes.Buffer
		c := connectWith(t, Config{
			Addrs:  []string{"127.0.0.1:1"},
			Dial:   func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for range 3 {
			if _, err := c.Do(timeoutContext(t, startupGrace/2), "GET", "k"); !errors.Is(err, ErrUnavailable) {
				t.Fatal(err)
			}
		}
		if n := strings.Count(log.String(), "store node failed"); n != 1 {
			t.Errorf("logged %d times, want once:\n%s", n, log.String())
		}
	})
}
