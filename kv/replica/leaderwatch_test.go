package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// watchingFollowers is a set of fake followers that each run a leaderWatch on the leader "l". A
// leaderWatch starts an election when the leader refuses connections from a majority and its node
// has the longest log. The maps are by follower name. At first all logs end at index 10 in term 3.
type watchingFollowers struct {
	followers []string

	mu         sync.Mutex
	accepted   map[string]bool // followers whose connections the leader accepts
	leader     map[string]followedLeader
	logs       map[string]logEnd
	voters     int
	connClosed map[string]chan struct{}
	changes    map[string]chan struct{}
	watch      map[string]*leaderWatch
	elections  []string        // followers that have started an election
	mute       map[string]bool // followers that do not respond to the others
	dials      int
	resets     int             // dials that the leader's process accepts while it exits
	growing    map[string]bool // followers whose log grows after it was first read
	wg         sync.WaitGroup
}

func newWatchingFollowers(t *testing.T, followers ...string) *watchingFollowers {
	c := &watchingFollowers{
		followers: followers, accepted: map[string]bool{}, leader: map[string]followedLeader{}, logs: map[string]logEnd{}, voters: len(followers) + 1,
		connClosed: map[string]chan struct{}{}, changes: map[string]chan struct{}{}, watch: map[string]*leaderWatch{}, mute: map[string]bool{}, growing: map[string]bool{},
	}
	ctx, cancel := context.WithCancel(context.Background())
	for _, name := range followers {
		c.accepted[name], c.logs[name] = true, logEnd{node: name, term: 3, index: 10}
		c.leader[name] = followedLeader{name: "l", addr: "l:1", term: 3}
		c.connClosed[name], c.changes[name] = make(chan struct{}), make(chan struct{}, 1)
		c.watch[name] = &leaderWatch{node: &testFollower{c, name}, name: name, log: slog.New(slog.DiscardHandler)}
	}
	for _, name := range followers {
		c.wg.Go(func() { c.watch[name].run(ctx) })
	}
	t.Cleanup(func() { cancel(); c.wg.Wait() })
	return c
}

// testFollower is one of the followers. It implements watchingNode.
type testFollower struct {
	c    *watchingFollowers
	name string
}

func (f *testFollower) followedLeader() (followedLeader, bool) {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	l, ok := f.c.leader[f.name]
	return l, ok
}

func (f *testFollower) connToLeader(context.Context, followedLeader) (<-chan struct{}, error) {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	return f.c.connClosed[f.name], nil
}

func (f *testFollower) dialLeader(context.Context, followedLeader) error {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.c.dials++
	if f.c.resets > 0 {
		f.c.resets--
		return fmt.Errorf("dial l: %w", syscall.ECONNRESET)
	}
	if !f.c.accepted[f.name] {
		return fmt.Errorf("dial l: %w", syscall.ECONNREFUSED)
	}
	return nil
}

func (f *testFollower) otherVoters(followedLeader) (int, []string) {
	return f.c.voters, slices.DeleteFunc(slices.Clone(f.c.followers), func(n string) bool { return n == f.name })
}

func (f *testFollower) askLeaderRefuses(ctx context.Context, to string, question []byte) ([]byte, error) {
	f.c.mu.Lock()
	mute, end := f.c.mute[to], f.c.logs[to]
	_, grows := f.c.growing[to]
	f.c.mu.Unlock()
	if grows { // the log has reached its full length by now
		return binary.AppendUvarint(binary.AppendUvarint(nil, end.term), end.index), nil
	}
	if mute {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return f.c.watch[to].confirmRefusal(ctx, question)
}

func (f *testFollower) logEnd() logEnd {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	end := f.c.logs[f.name]
	if f.c.growing[f.name] {
		f.c.growing[f.name] = false
		end.index--
	}
	return end
}

func (f *testFollower) startElection(followedLeader) error {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.c.elections = append(f.c.elections, f.name)
	return nil
}

func (f *testFollower) leaderChanges(context.Context) <-chan struct{} { return f.c.changes[f.name] }

// disconnect closes the connections of all followers to the leader. refuses says whether the leader
// refuses new connections; the followers in except get the opposite treatment.
func (c *watchingFollowers) disconnect(refuses bool, except ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, closed := range c.connClosed {
		c.accepted[name] = !refuses
		if slices.Contains(except, name) {
			c.accepted[name] = refuses
		}
		close(closed)
		c.connClosed[name] = make(chan struct{})
	}
}

// awaitElections waits and returns the followers that started an election.
func (c *watchingFollowers) awaitElections() []string {
	time.Sleep(time.Second)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.elections
}

// Each case changes the followers, closes their connections to the leader, and checks which
// followers start an election.
func TestLeaderWatch(t *testing.T) {
	for name, c := range map[string]struct {
		followers []string
		change    func(w *watchingFollowers)
		refuses   bool   // the leader refuses new connections, as after its exit
		want      string // the followers that start an election
	}{
		"equal logs: the lowest name wins":       {followers: []string{"a", "b"}, change: func(*watchingFollowers) {}, refuses: true, want: "[a]"},
		"one log is longer":                      {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.logs["b"] = logEnd{node: "b", term: 3, index: 11} }, refuses: true, want: "[b]"},
		"one log ends in a later term":           {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.logs["a"] = logEnd{node: "a", term: 2, index: 99} }, refuses: true, want: "[b]"},
		"the leader only closed its connections": {followers: []string{"a", "b"}, change: func(*watchingFollowers) {}, refuses: false, want: "[]"},
		"one node follows another leader":        {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.leader["b"] = followedLeader{name: "x", addr: "x:1", term: 3} }, refuses: true, want: "[]"},
		"one node is in another term":            {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.leader["b"] = followedLeader{name: "l", addr: "l:1", term: 4} }, refuses: true, want: "[]"},
		"one node does not respond":              {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.mute["b"] = true }, refuses: true, want: "[]"},
		"the leader is still exiting":            {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.resets = 3 }, refuses: true, want: "[a]"},
		"both logs grow during the query":        {followers: []string{"a", "b"}, change: func(w *watchingFollowers) { w.growing["a"], w.growing["b"] = true, true }, refuses: true, want: "[a]"},
		"three of five are enough":               {followers: []string{"a", "b", "c", "d"}, change: func(w *watchingFollowers) { w.mute["d"] = true }, refuses: true, want: "[a]"},
		"two of five are too few":                {followers: []string{"a", "b", "c", "d"}, change: func(w *watchingFollowers) { w.mute["c"], w.mute["d"] = true, true }, refuses: true, want: "[]"},
		"one of two is too few":                  {followers: []string{"a"}, change: func(*watchingFollowers) {}, refuses: true, want: "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatchingFollowers(t, c.followers...)
				w.mu.Lock()
				c.change(w)
				w.mu.Unlock()
				synctest.Wait()
				w.disconnect(c.refuses)
				if got := fmt.Sprint(w.awaitElections()); got != c.want {
					t.Errorf("%v started elections, want %v", got, c.want)
				}
			})
		})
	}
}

func TestLeaderThatAcceptsOneVoterStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatchingFollowers(t, "a", "b")
		synctest.Wait()
		w.disconnect(true /* refuses */, "b") // a firewall between a and the leader
		if got := w.awaitElections(); len(got) > 0 {
			t.Errorf("%v started elections", got)
		}
	})
}

// A node starts at most one election per electionPause, however often its connection closes.
func TestElectionsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatchingFollowers(t, "a", "b")
		for range 10 {
			synctest.Wait()
			w.disconnect(true /* refuses */)
			time.Sleep(refusalTimeout)
		}
		if got := w.awaitElections(); len(got) != 1 {
			t.Errorf("%v started elections", got)
		}
		if w.dials > 50 {
			t.Errorf("%d dials, want at most 50", w.dials)
		}
		time.Sleep(electionPause)
		synctest.Wait()
		w.disconnect(true /* refuses */)
		if got := w.awaitElections(); len(got) != 2 {
			t.Errorf("%v started elections", got)
		}
	})
}

func TestNextLeaderIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatchingFollowers(t, "a", "b")
		synctest.Wait()
		w.mu.Lock()
		delete(w.leader, "a")
		w.mu.Unlock()
		w.changes["a"] <- struct{}{} // no leader
		synctest.Wait()
		w.mu.Lock()
		for name := range w.leader {
			w.leader[name] = followedLeader{name: "m", addr: "m:1", term: 4}
		}
		w.leader["a"] = followedLeader{name: "m", addr: "m:1", term: 4}
		w.mu.Unlock()
		w.changes["a"] <- struct{}{}
		w.changes["b"] <- struct{}{}
		synctest.Wait()
		w.disconnect(true /* refuses */)
		if got := fmt.Sprint(w.awaitElections()); got != "[a]" {
			t.Errorf("%v started elections", got)
		}
	})
}

// The query between two leaderWatches survives encoding, and truncated messages are rejected. 0x80
// is an incomplete uvarint.
func TestRefusalQuery(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := followedLeader{name: rapid.String().Draw(t, "name"), term: rapid.Uint64().Draw(t, "term")}
		if got, ok := parseRefusalQuery(appendRefusalQuery(nil, l)); !ok || got != l {
			t.Fatalf("%+v, %v", got, ok)
		}
	})
	for _, b := range [][]byte{nil, {0x80}} {
		if _, ok := parseRefusalQuery(b); ok {
			t.Errorf("%v was parsed as a query", b)
		}
		if parseLogEnd("a", b) != nil || parseLogEnd("a", append([]byte{1}, b...)) != nil {
			t.Errorf("%v was parsed as a response", b)
		}
	}
	if _, err := (&leaderWatch{}).confirmRefusal(t.Context(), nil); !errors.Is(err, errMalformedQuery) {
		t.Error(err)
	}
}
