package server

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
)

// asCommand returns a command of these words.
func asCommand(words string) engine.Command {
	return engine.Command{Proto: 2, Args: bytes.Fields([]byte(words))}
}

// questionOf returns the question by which a command waits at the leader.
func questionOf(words string) []byte {
	w := &waiter{blockingCall: &blockingCall{proto: 2, args: asCommand(words).Args}, since: time.Now()}
	return w.question()
}

// Whatever another node asks, it gets at most one answer, and only a command that waits stays.
func FuzzQuestion(f *testing.F) {
	for _, words := range []string{
		"ONCE t 60000 BLPOP k 0", "ONCE t 60000 BLMPOP 0 2 a b LEFT COUNT 3", "ONCE t 60000 BLMOVE a b LEFT RIGHT 0",
		"BLPOP k 0", "ONCE t 60000 SET k v", "ONCE t x BLPOP k 0", "ONCE t 60000 BLMPOP 0 9 a LEFT", "ONCE t", "FLUSHALL", "",
	} {
		f.Add(questionOf(words))
	}
	f.Add([]byte("lt"))
	f.Fuzz(func(t *testing.T, body []byte) {
		ws := NewWaiters(newLoneStore())
		answers := 0
		ws.asked(replica.Question{Body: body, Ctx: t.Context(), Answer: func([]byte) { answers++ }, Alive: func() bool { return true }, Probe: func() {}})
		if waits := len(ws.guests); answers+waits != 1 {
			t.Errorf("%d answers to %q, and %d commands that wait", answers, body, waits)
		}
		for _, w := range ws.guests {
			ws.leave(w, true)
		}
		if answers != 1 || ws.count.Load() != 0 || len(ws.queues) != 0 {
			t.Errorf("%d answers to %q in the end, %d commands wait", answers, body, ws.count.Load())
		}
	})
}

func TestQuestions(t *testing.T) {
	ws := NewWaiters(newLoneStore())
	for words, waits := range map[string]bool{
		"ONCE t 60000 BLPOP k 0": true, "ONCE u 60000 BLMPOP 0 2 a b LEFT COUNT 3": true,
		"BLPOP k 0": false, "ONCE v 60000 SET k v": false, "ONCE w 60000 BLPOP k x": false, "ONCE x 60000 BLMPOP 0 9 a LEFT": false,
	} {
		answered := false
		ws.asked(replica.Question{Body: questionOf(words), Ctx: t.Context(), Answer: func([]byte) { answered = true }, Alive: func() bool { return true }, Probe: func() {}})
		if answered == waits {
			t.Errorf("%s waits: %t", words, !answered)
		}
	}
}

// uncertainLeader is a store of a follower whose leader is lost with each command that waits there.
type uncertainLeader struct{ *loneStore }

func (s uncertainLeader) AskLeader(_ []byte, then func(answer []byte, err error)) error {
	go then(nil, replica.ErrUncertain)
	return nil
}

// sleeper is a client that waits for its time-out.
type sleeper struct{}

func (sleeper) Sleep(limit time.Duration, _ func() bool) (bool, error) {
	time.Sleep(limit)
	return false, nil
}
func (sleeper) Wake()         {}
func (sleeper) Number() int64 { return 1 }

// While the store refuses commands, as with full disks, a command that may have an element already
// is tried now and then, not all the time.
func TestRefusedCommandIsTriedNowAndThen(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := uncertainLeader{newLoneStore()}
		store.follows.Store(true)
		tries := 0
		store.before = func(_ context.Context, cmds []engine.Command) error {
			if reads(cmds) {
				return nil
			}
			if tries++; tries > 1000 {
				return nil // or this would go on for ever
			}
			return errors.New("MISCONF disks are full")
		}
		ws := NewWaiters(store)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { ws.Run(ctx) })
		cmd := engine.Command{Proto: 2, Args: [][]byte{[]byte("BLPOP"), []byte("k"), []byte("1")}}
		wg.Go(func() { ws.Pop(ctx, cmd, time.Now(), sleeper{}) })
		time.Sleep(100 * time.Millisecond)
		store.engine.Apply(engine.Stamp{UnixMilli: 1}, []engine.Command{{Proto: 2, Args: [][]byte{[]byte("RPUSH"), []byte("k"), []byte("a")}}}, &engine.Replies{})
		ws.Restored()
		time.Sleep(2 * time.Second)
		cancel()
		wg.Wait()
		if tries < 10 || tries > 120 {
			t.Errorf("tried %d times in a second", tries)
		}
	})
}

// foundLeader is a store that finds a leader while it looks for elements, and loses it again.
type foundLeader struct {
	*loneStore
	found *atomic.Bool
}

func (s foundLeader) AskLeader(_ []byte, then func(answer []byte, err error)) error {
	if !s.found.Load() {
		return replica.ErrNoLeader
	}
	go then(nil, replica.ErrUncertain)
	return nil
}

// A command may have got an element at the leader while its node still looked for one. If that look
// fails, the client is not told that nothing happened.
func TestFailedLookAfterAnUnknownOutcome(t *testing.T) {
	for _, words := range []string{"BLPOP k 1", "ONCE t 60000 BLPOP k 1"} {
		testkit.Simulate(t, func(t *testing.T) { testFailedLook(t, words) })
	}
}

func testFailedLook(t *testing.T, words string) {
	store := foundLeader{newLoneStore(), new(atomic.Bool)}
	store.follows.Store(true)
	store.before = func(_ context.Context, cmds []engine.Command) error {
		if !reads(cmds) {
			if store.found.Load() {
				return replica.ErrNoLeader
			}
			return nil
		}
		store.found.Store(true)
		time.Sleep(500 * time.Millisecond)
		return replica.ErrClosed
	}
	ws := NewWaiters(store)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { ws.Run(ctx) })
	reply, _ := ws.Pop(ctx, asCommand(words), time.Now(), sleeper{})
	if !strings.HasPrefix(string(reply), "-UNCERTAIN ") {
		t.Errorf("%s: answered %q", words, reply)
	}
	cancel()
	wg.Wait()
}

// askedLeader is a store that counts the commands which wait at another leader.
type askedLeader struct {
	*loneStore
	asked *int
}

func (s askedLeader) AskLeader([]byte, func(answer []byte, err error)) error {
	*s.asked++
	return nil
}

// A client that came while this node led waits at the next leader, whose clients it has to queue
// with.
func TestClientFollowsTheLeadership(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := askedLeader{newLoneStore(), new(int)}
		ws := NewWaiters(store)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { ws.Run(ctx) })
		cmd := engine.Command{Proto: 2, Args: [][]byte{[]byte("BLPOP"), []byte("k"), []byte("1")}}
		w := &waiter{blockingCall: newBlockingCall(cmd), since: time.Now(), end: func([]byte) {}}
		ws.add(w)
		ws.look(ctx, w)
		store.follows.Store(true)
		ws.LeaderChanged()
		time.Sleep(time.Second)
		cancel()
		wg.Wait()
		if *store.asked != 1 || !w.away {
			t.Errorf("asked the leader %d times; waits there: %t", *store.asked, w.away)
		}
	})
}

// lostLeadership leads until it has been asked once.
type lostLeadership struct{ *loneStore }

func (s lostLeadership) IsLeader() bool { return !s.follows.Swap(true) }

// A command that arrives as the leadership ends goes back to its node, which asks the next leader.
func TestQuestionToAFormerLeader(t *testing.T) {
	ws := NewWaiters(lostLeadership{newLoneStore()})
	answered := false
	ws.asked(replica.Question{Body: questionOf("ONCE t 60000 BLPOP k 0"), Ctx: t.Context(), Answer: func([]byte) { answered = true }, Alive: func() bool { return true }, Probe: func() {}})
	if !answered {
		t.Error("waits at a node that does not lead")
	}
}

// lostTwice is a store of a follower that loses the answer to a command which waits at the leader, and then the
// one to the command that settles its token.
type lostTwice struct {
	*loneStore
	asked, settled *atomic.Bool
}

func (s lostTwice) AskLeader(_ []byte, then func(answer []byte, err error)) error {
	if s.asked.Swap(true) {
		return replica.ErrNoLeader
	}
	go then(nil, replica.ErrUncertain)
	return nil
}

func (s lostTwice) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if cmds[0].Txn == nil || s.settled.Swap(true) {
		return s.loneStore.Do(ctx, cmds, out)
	}
	_ = s.loneStore.Do(ctx, cmds, &engine.Replies{})
	time.Sleep(500 * time.Millisecond)
	return replica.ErrUncertain
}

// The reply that uses a token up is not the client's.
func TestTokenIsSettledTwice(t *testing.T) {
	const null, element = "*-1\r\n", "*2\r\n$1\r\nk\r\n$1\r\na\r\n"
	for _, c := range []struct {
		words  string
		pushed time.Duration // 0: never
		want   string
	}{
		{"BLPOP k 2", 0, null},
		{"BLPOP k 0.2", 0, null},
		{"BLPOP k 2", 200 * time.Millisecond, element},
		{"BLPOP k 2", time.Second, element},
		{"BLPOP other k 2", 200 * time.Millisecond, element},
		{"BLMOVE k to LEFT LEFT 2", 200 * time.Millisecond, "$1\r\na\r\n"},
	} {
		testkit.Simulate(t, func(t *testing.T) {
			store := lostTwice{newLoneStore(), new(atomic.Bool), new(atomic.Bool)}
			store.follows.Store(true)
			ws := NewWaiters(store)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { ws.Run(ctx) })
			if c.pushed > 0 {
				time.AfterFunc(c.pushed, func() {
					_ = store.Do(ctx, []engine.Command{asCommand("RPUSH k a")}, &engine.Replies{})
					ws.Restored()
				})
				time.AfterFunc(1500*time.Millisecond, func() {
					if ws.count.Load() > 0 {
						t.Errorf("%s still waits beside an element", c.words)
					}
				})
			}
			if reply, _ := ws.Pop(ctx, asCommand(c.words), time.Now(), sleeper{}); string(reply) != c.want {
				t.Errorf("%s, an element after %s: %q, want %q", c.words, c.pushed, reply, c.want)
			}
			cancel()
			wg.Wait()
		})
	}
}

// The leader drops the waiters of a node that no longer responds. A command that names a key twice
// is dropped once, and the next client gets the element.
func TestRepeatedKeyOfALostNode(t *testing.T) {
	ws := NewWaiters(newLoneStore())
	var responses []string
	ask := func(node, words string, alive bool) {
		ws.asked(replica.Question{
			Node: node, Body: questionOf(words), Ctx: t.Context(), Alive: func() bool { return alive }, Probe: func() {},
			Answer: func(reply []byte) { responses = append(responses, node+":"+string(reply)) },
		})
	}
	ask("lost", "ONCE t 60000 BLPOP k k 0", false)
	ask("alive", "ONCE u 60000 BLPOP k 0", true)
	if err := ws.Do(t.Context(), []engine.Command{asCommand("RPUSH k a")}, &engine.Replies{}); err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(responses, " "), "lost: alive:*2\r\n$1\r\nk\r\n$1\r\na\r\n"; got != want {
		t.Errorf("responses %q, want %q", got, want)
	}
}
