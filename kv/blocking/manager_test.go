package blocking

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
)

// These tests drive one Manager through races that are hard to produce in a cluster. fakeStore
// applies commands directly to an engine, and its hook beforeDo can delay or fail them. A token is
// the name in "ONCE token ms command", under which the engine stores the command's reply. A token
// is in doubt after an attempt with an unknown outcome, until the node settles it.

// waitRequestFor returns the waitRequest for a command, which need not be valid.
func waitRequestFor(words string) []byte {
	return encodeWaitRequest(&popCommand{proto: 2, args: command(words).Args}, 0 /* waited */)
}

// newRequest returns a request from a node that is alive.
func newRequest(t *testing.T, body []byte, respond func([]byte)) replica.Question {
	return replica.Question{Body: body, Ctx: t.Context(), Answer: respond, Alive: func() bool { return true }, Probe: func() {}}
}

// newPopWaiter returns a waiter that is not queued yet and whose result is discarded.
func newPopWaiter(words string) *waiter {
	return &waiter{pop: parsePop(command(words)), since: time.Now(), deliver: func([]byte) {}}
}

// patientClient is a Client that always sleeps until its timeout.
type patientClient struct{}

func (patientClient) Sleep(timeout time.Duration, _ *Command) (bool, error) {
	time.Sleep(timeout)
	return false, nil
}
func (patientClient) Wake()     {}
func (patientClient) ID() int64 { return 1 }

// Nodes of release 0.2 send and expect exactly these bytes: the kind 'w', 300 as a uvarint, and the
// encoded command, in which a length precedes each word.
func TestWaitRequestFormat(t *testing.T) {
	got := encodeWaitRequest(parsePop(command("ONCE t 60000 BLPOP k 0")), 300*time.Millisecond)
	if want := "w\xac\x02\x01\x00\x00\x02\x06\x04ONCE\x01t\x0560000\x05BLPOP\x01k\x010"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Every request gets exactly one response, and leaves nothing in the queues afterwards.
func FuzzRequest(f *testing.F) {
	for _, words := range []string{
		"ONCE t 60000 BLPOP k 0", "ONCE t 60000 BLMPOP 0 2 a b LEFT COUNT 3", "ONCE t 60000 BLMOVE a b LEFT RIGHT 0",
		"BLPOP k 0", "ONCE t 60000 SET k v", "ONCE t x BLPOP k 0", "ONCE t 60000 BLMPOP 0 9 a LEFT", "ONCE t", "FLUSHALL", "",
	} {
		f.Add(waitRequestFor(words))
	}
	f.Add([]byte("lt")) // a cancelRequest for the token t
	f.Fuzz(func(t *testing.T, body []byte) {
		m := NewManager(newFakeStore(), nil)
		responses := 0
		m.handleRequest(newRequest(t, body, func([]byte) { responses++ }))
		if waiting := len(m.remoteWaiters); responses+waiting != 1 {
			t.Errorf("%d responses to %q, and %d waiters", responses, body, waiting)
		}
		for _, w := range m.remoteWaiters {
			m.leave(w, true /* disconnected */)
		}
		if responses != 1 || m.BlockedPops() != 0 || len(m.popQueues) != 0 {
			t.Errorf("%d responses to %q in the end, and %d waiters", responses, body, m.BlockedPops())
		}
	})
}

// The leader queues a request only if it is a valid pop under ONCE, and responds to any other
// request at once.
func TestLeaderQueuesOnlyValidPopsWithAToken(t *testing.T) {
	m := NewManager(newFakeStore(), nil)
	for words, wantQueued := range map[string]bool{
		"ONCE t 60000 BLPOP k 0": true, "ONCE u 60000 BLMPOP 0 2 a b LEFT COUNT 3": true,
		"BLPOP k 0": false, "ONCE v 60000 SET k v": false, "ONCE w 60000 BLPOP k x": false, "ONCE x 60000 BLMPOP 0 9 a LEFT": false,
	} {
		queued := true
		m.handleRequest(newRequest(t, waitRequestFor(words), func([]byte) { queued = false }))
		if queued != wantQueued {
			t.Errorf("%s: queued = %t, want %t", words, queued, wantQueued)
		}
	}
}

// The leader drops the waiters of a node that no longer responds. A command that names a key twice
// is dropped once, and the next client gets the element.
func TestRepeatedKeyOfALostNode(t *testing.T) {
	m := NewManager(newFakeStore(), nil)
	var responses []string
	send := func(node, words string, alive bool) {
		request := newRequest(t, waitRequestFor(words), func(reply []byte) { responses = append(responses, node+":"+string(reply)) })
		request.Node = node
		request.Alive = func() bool { return alive }
		m.handleRequest(request)
	}
	send("lost", "ONCE t 60000 BLPOP k k 0", false /* alive */)
	send("alive", "ONCE u 60000 BLPOP k 0", true /* alive */)
	if err := m.DoAndServe(t.Context(), []engine.Command{command("RPUSH k a")}, &engine.Replies{}); err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(responses, " "), "lost: alive:*2\r\n$1\r\nk\r\n$1\r\na\r\n"; got != want {
		t.Errorf("responses %q, want %q", got, want)
	}
}

// followerStore is the store of a follower whose AskLeader is replaced by a function.
type followerStore struct {
	*fakeStore
	askLeader func(then func([]byte, error)) error
}

func newFollowerStore(askLeader func(then func([]byte, error)) error) followerStore {
	s := followerStore{newFakeStore(), askLeader}
	s.isFollower.Store(true)
	return s
}

func (s followerStore) AskLeader(_ []byte, then func([]byte, error)) error { return s.askLeader(then) }

// loseResponse is an askLeader function for a connection that fails after the request was sent.
func loseResponse(then func([]byte, error)) error {
	go then(nil, replica.ErrUncertain)
	return nil
}

// While the store rejects writes, for example because the disks are full, a token in doubt is
// retried at intervals and not in a busy loop.
func TestRejectedAttemptIsRetriedAtIntervals(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFollowerStore(loseResponse)
		var attempts atomic.Int64
		store.beforeDo = func(cmds []engine.Command) error {
			if onlyReads(cmds) || attempts.Add(1) > 1000 { // a busy loop must end too
				return nil
			}
			return errors.New("MISCONF disks are full")
		}
		m := NewManager(store, nil)
		runManager(t, m)
		time.AfterFunc(100*time.Millisecond, func() {
			store.engine.Apply(engine.Stamp{UnixMilli: 1}, []engine.Command{command("RPUSH k a")}, &engine.Replies{})
			m.Restored() // makes the Manager check all keys
		})
		m.Wait(t.Context(), command("BLPOP k 1"), time.Now(), patientClient{})
		time.Sleep(time.Second)
		if n := attempts.Load(); n < 10 || n > 120 {
			t.Errorf("%d attempts in a second", n)
		}
	})
}

// A pop may receive an element at the leader while its own node is still checking the keys. If that
// check fails, the client must not be told that nothing happened.
func TestFailedKeyCheckAfterAnUnknownOutcome(t *testing.T) {
	for _, words := range []string{"BLPOP k 1", "ONCE t 60000 BLPOP k 1"} {
		testkit.Simulate(t, func(t *testing.T) {
			var checkStarted atomic.Bool
			store := newFollowerStore(func(then func([]byte, error)) error {
				if !checkStarted.Load() {
					return replica.ErrNoLeader
				}
				return loseResponse(then)
			})
			store.beforeDo = func(cmds []engine.Command) error {
				if onlyReads(cmds) {
					checkStarted.Store(true)
					time.Sleep(500 * time.Millisecond)
					return replica.ErrClosed
				}
				if checkStarted.Load() {
					return replica.ErrNoLeader
				}
				return nil
			}
			m := NewManager(store, nil)
			runManager(t, m)
			reply, _ := m.Wait(t.Context(), command(words), time.Now(), patientClient{})
			if !strings.HasPrefix(string(reply), "-UNCERTAIN ") {
				t.Errorf("%s: got %q", words, reply)
			}
		})
	}
}

// A node without a leader cannot know that a list is empty. Here its key check fails while the pop
// is in flight with another client's push, which fails too.
func TestBlockedClientWithoutLeaderGetsNoNull(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		store.isFollower.Store(true)
		store.beforeDo = func([]engine.Command) error {
			time.Sleep(3 * time.Second)
			return replica.ErrNoLeader
		}
		m := NewManager(store, nil)
		runManager(t, m)
		time.AfterFunc(time.Second, func() {
			_ = m.DoAndServe(t.Context(), []engine.Command{command("RPUSH k a")}, &engine.Replies{})
		})
		reply, _ := m.Wait(t.Context(), command("BLPOP k 1"), time.Now(), patientClient{})
		if !strings.HasPrefix(string(reply), "-CLUSTERDOWN ") {
			t.Errorf("got %q", reply)
		}
	})
}

// A pop that arrived while this node was the leader moves to the queues of the next leader.
func TestPopMovesToTheNextLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		requests := 0
		store := newFollowerStore(func(func([]byte, error)) error { requests++; return nil })
		store.isFollower.Store(false)
		m := NewManager(store, nil)
		runManager(t, m)
		w := newPopWaiter("BLPOP k 1")
		m.startPop(t.Context(), w)
		store.isFollower.Store(true)
		m.LeaderChanged()
		time.Sleep(time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		if requests != 1 || w.state != stateAtLeader {
			t.Errorf("%d requests to the leader, state %s", requests, stateNames[w.state])
		}
	})
}

// lostElementStore is the store of a follower. The leader pops an element for the first request,
// but the response is lost. Later requests find the list empty and wait forever.
type lostElementStore struct {
	*fakeStore
	manager *Manager
	checked atomic.Bool // IsLeader has been called
	asked   atomic.Bool // AskLeader has been called
}

// IsLeader delays its first caller, which is startPop, while a round sends the pop to the leader.
func (s *lostElementStore) IsLeader() bool {
	if !s.checked.Swap(true) {
		s.manager.LeaderChanged()
		time.Sleep(roundDelay / 2)
	}
	return false
}

func (s *lostElementStore) AskLeader(request []byte, then func([]byte, error)) error {
	if s.asked.Swap(true) {
		return nil
	}
	pop, _ := s.manager.decodeWaitRequest(request[1:])
	_ = s.Do(context.Background(), []engine.Command{command("RPUSH k a"), pop.command(pop.args)}, &engine.Replies{})
	return loseResponse(then)
}

// A round may send a new pop to the leader before the client's own goroutine does. If the outcome
// is unknown, that goroutine must not send the pop again: the leader would not look for an element
// under the token, so the client would stay blocked although it has one.
func TestPopWithATokenInDoubtIsNotSentToTheLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &lostElementStore{fakeStore: newFakeStore()}
		m := NewManager(store, nil)
		store.manager = m
		runManager(t, m)
		w := newPopWaiter("BLPOP k 0")
		var reply string
		w.deliver = func(r []byte) { reply = string(r) }
		m.startPop(t.Context(), w)
		time.Sleep(time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		if want := "*2\r\n$1\r\nk\r\n$1\r\na\r\n"; reply != want {
			t.Errorf("got %q in state %s, want %q", reply, stateNames[w.state], want)
		}
	})
}

// steppingDownStore is the leader until IsLeader has been called once.
type steppingDownStore struct{ *fakeStore }

func (s steppingDownStore) IsLeader() bool { return !s.isFollower.Swap(true) }

// A pop that arrives just as the leader steps down is returned to its node.
func TestRequestToAFormerLeader(t *testing.T) {
	m := NewManager(steppingDownStore{newFakeStore()}, nil)
	returned := false
	m.handleRequest(newRequest(t, waitRequestFor("ONCE t 60000 BLPOP k 0"), func([]byte) { returned = true }))
	if !returned {
		t.Error("the pop waits at a node that is not the leader")
	}
}

// lostSettlementStore applies the first transaction, which settles a token, but loses its reply.
type lostSettlementStore struct {
	followerStore
	settled *atomic.Bool
}

func (s lostSettlementStore) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if cmds[0].Txn == nil || s.settled.Swap(true) {
		return s.fakeStore.Do(ctx, cmds, out)
	}
	_ = s.fakeStore.Do(ctx, cmds, &engine.Replies{})
	time.Sleep(500 * time.Millisecond)
	return replica.ErrUncertain
}

// When a token is settled twice, the client must not receive the reply that used the token up. Here
// the leader's response is lost, so the follower settles the token. That transaction is applied,
// but fails after 500 ms with an unknown outcome and is repeated. The push comes during those 500
// ms, after them, or never.
func TestTokenIsSettledTwice(t *testing.T) {
	const null, element = "*-1\r\n", "*2\r\n$1\r\nk\r\n$1\r\na\r\n"
	for _, c := range []struct {
		words     string
		pushAfter time.Duration // 0: never
		want      string
	}{
		{"BLPOP k 2", 0, null},
		{"BLPOP k 0.2", 0, null},
		{"BLPOP k 2", 200 * time.Millisecond, element},
		{"BLPOP k 2", time.Second, element},
		{"BLPOP other k 2", 200 * time.Millisecond, element},
		{"BLMOVE k to LEFT LEFT 2", 200 * time.Millisecond, "$1\r\na\r\n"},
	} {
		testkit.Simulate(t, func(t *testing.T) {
			var asked atomic.Bool
			store := lostSettlementStore{newFollowerStore(func(then func([]byte, error)) error {
				if asked.Swap(true) {
					return replica.ErrNoLeader
				}
				return loseResponse(then)
			}), new(atomic.Bool)}
			m := NewManager(store, nil)
			runManager(t, m)
			if c.pushAfter > 0 {
				time.AfterFunc(c.pushAfter, func() {
					_ = store.Do(t.Context(), []engine.Command{command("RPUSH k a")}, &engine.Replies{})
					m.Restored()
				})
				time.AfterFunc(1500*time.Millisecond, func() {
					if m.BlockedPops() > 0 {
						t.Errorf("%s is still blocked although there is an element", c.words)
					}
				})
			}
			if reply, _ := m.Wait(t.Context(), command(c.words), time.Now(), patientClient{}); string(reply) != c.want {
				t.Errorf("%s with a push after %s: got %q, want %q", c.words, c.pushAfter, reply, c.want)
			}
		})
	}
}

// Pops are served oldest first. Among pops that arrive together, within sameArrival, the older
// connection goes first. Connections 2 and 3 arrive together, so 2 is served first although it
// arrived later.
func TestOrderOfPopsThatArriveTogether(t *testing.T) {
	m := NewManager(newFakeStore(), nil)
	now := time.Now()
	pop := parsePop(command("BLPOP k 0"))
	// The map gives the time of arrival for each connection ID.
	for id, delay := range map[int64]time.Duration{1: 2 * sameArrival, 2: sameArrival / 2, 3: 0, 4: -sameArrival} {
		m.enqueue(&waiter{pop: pop, since: now.Add(delay), clientID: id})
	}
	order := ""
	for element := m.popQueues[pop.queueKey(0)].waiters.Front(); element != nil; element = element.Next() {
		order += fmt.Sprint(element.Value.(*waiter).clientID)
	}
	if order != "4231" {
		t.Errorf("order of the connections: %s", order)
	}
}

// A due pop normally waits for the next round before it leaves. It must be able to leave even if
// the server stops and that round never comes.
func TestDuePopLeavesAfterTheLastRound(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, when := range []string{"before", "after"} {
			m := NewManager(newFakeStore(), nil)
			w := newPopWaiter("BLPOP k 0")
			left := false
			w.deliver = func([]byte) { left = true }
			m.enqueue(w)
			m.applyKeyCheck(w, keyCheck{length: 1})
			if when == "before" {
				m.leave(w, false /* disconnected */)
			}
			<-m.wake // this round never starts
			stopped, stop := context.WithCancel(t.Context())
			stop()
			m.Run(stopped)
			if when == "after" {
				m.leave(w, false /* disconnected */)
			}
			if !left {
				t.Errorf("a client that leaves %s the last round waits forever", when)
			}
		}
	})
}

// CLIENT PAUSE holds back a woken XREADGROUP, but not its timeout.
func TestGroupReadTimesOutDuringAPause(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		m := NewManager(store, func(ctx context.Context) { <-ctx.Done() })
		store.engine.OnEvents(m.KeysChanged)
		do := func(words string) { _ = store.Do(t.Context(), []engine.Command{command(words)}, &engine.Replies{}) }
		do("XGROUP CREATE s g $ MKSTREAM")
		time.AfterFunc(time.Millisecond, func() { do("XADD s * f v") })
		reply, waited := m.Wait(t.Context(), command("XREADGROUP GROUP g c BLOCK 1000 STREAMS s >"), time.Now(), patientClient{})
		if string(reply) != "*-1\r\n" || waited != time.Second {
			t.Errorf("got %q after %v", reply, waited)
		}
	})
}
