package tracking

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// client is a connection that records its messages.
type client struct {
	resp3, subscribes bool
	got               []string
}

func (c *client) RESP3() bool      { return c.resp3 }
func (c *client) Subscribes() bool { return c.subscribes }
func (c *client) Sees([]byte) bool { return true }
func (c *client) Push(b []byte) {
	words := strings.Split(strings.TrimSuffix(string(b), "\r\n"), "\r\n")
	words = slices.DeleteFunc(words, func(w string) bool { // drops the length headers, but keeps nulls
		return (strings.HasPrefix(w, "*") && w != "*-1") || (strings.HasPrefix(w, "$") && w != "$-1")
	})
	c.got = append(c.got, strings.Join(words, " "))
}

// take returns the messages since the last call.
func (c *client) take() string {
	s := strings.Join(c.got, "; ")
	c.got = nil
	return s
}

// node is a Table with connections whose IDs start at 1.
type node struct {
	*Table
	clients  map[int64]*client
	trackers map[int64]*Tracker
}

// newNode returns a node with n RESP3 connections.
func newNode(n int) *node {
	nd := &node{clients: map[int64]*client{}, trackers: map[int64]*Tracker{}}
	nd.Table = NewTable(func(id int64) (Client, bool) { c, ok := nd.clients[id]; return c, ok })
	for id := int64(1); id <= int64(n); id++ {
		nd.clients[id] = &client{resp3: true}
		nd.trackers[id] = nd.NewTracker(id, nd.clients[id])
	}
	return nd
}

// run runs CLIENT TRACKING or CACHING for a connection.
func (nd *node) run(id int64, line string) string {
	w := &resp.Writer{Proto: resp.RESP2}
	args := [][]byte{[]byte("CLIENT")}
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	if strings.EqualFold(string(args[1]), "CACHING") {
		nd.trackers[id].ClientCaching(w, args)
	} else {
		nd.trackers[id].ClientTracking(w, args)
	}
	return strings.TrimSuffix(string(w.Out), "\r\n")
}

// read runs a command that reads keys, with the calls that the server makes. Begin records the keys
// and holds back invalidations, and End sends them once the reply has been written.
func (nd *node) read(id int64, keys ...string) {
	tracker := nd.trackers[id]
	if !tracker.Tracks() {
		keys = nil
	}
	tracker.Begin(keys)
	tracker.End()
	tracker.EndCaching()
}

// change reports that the client with the ID writer has changed keys. 0 stands for an unknown
// client.
func (nd *node) change(writer int64, keys ...string) {
	var events []engine.Event
	for _, k := range keys {
		events = append(events, engine.Event{Name: "set", Key: []byte(k), Client: uint64(writer)})
	}
	nd.Changed(events)
}

// want checks the messages that a client has received since the last check. Messages are separated
// by "; ", and "invalidate _" invalidates all keys.
func (nd *node) want(t *testing.T, id int64, want string) {
	t.Helper()
	if got := nd.clients[id].take(); got != want {
		t.Errorf("client %d got %q, want %q", id, got, want)
	}
}

// A client gets one invalidation for a key that it has read, and none after tracking is turned off.
func TestDefaultMode(t *testing.T) {
	nd := newNode(3)
	nd.read(1, "a") // before tracking is on
	if got := nd.run(1, "TRACKING on"); got != "+OK" {
		t.Fatal(got)
	}
	nd.run(2, "TRACKING on")
	nd.read(1, "a", "b")
	nd.read(2, "b")
	if c := nd.Counts(); c != (Counts{Clients: 2, Keys: 2, Items: 3}) {
		t.Errorf("%+v", c)
	}
	nd.change(0, "b", "c")
	nd.want(t, 1, "invalidate b")
	nd.want(t, 2, "invalidate b")
	nd.change(0, "b") // no further message until the next read
	nd.want(t, 1, "")
	nd.change(1, "a") // the client's own changes too
	nd.want(t, 1, "invalidate a")
	nd.want(t, 3, "")

	nd.read(1, "a")
	nd.Changed([]engine.Event{{Name: "flushdb"}})
	nd.want(t, 1, "invalidate _")
	nd.want(t, 2, "invalidate _")
	nd.change(0, "a") // invalidated with all other keys
	nd.want(t, 1, "")

	nd.read(1, "a")
	nd.run(1, "TRACKING off")
	nd.change(0, "a")
	nd.want(t, 1, "")
	nd.TurnOff(nd.trackers[2])
	nd.TurnOff(nd.trackers[2])
	if c := nd.Counts(); c != (Counts{}) {
		t.Errorf("left over: %+v", c)
	}
	nd.Flush()
	nd.want(t, 2, "")
}

// CLIENT CACHING turns tracking of the next read on with OPTIN, and off with OPTOUT.
func TestOptInAndOptOut(t *testing.T) {
	nd := newNode(2)
	nd.run(1, "TRACKING on OPTIN")
	nd.run(2, "TRACKING on OPTOUT")
	nd.read(1, "a")
	nd.read(2, "a")
	nd.change(0, "a")
	nd.want(t, 1, "")
	nd.want(t, 2, "invalidate a")
	for id, word := range map[int64]string{1: "CACHING yes", 2: "CACHING no"} {
		if got := nd.run(id, word); got != "+OK" {
			t.Error(got)
		}
		nd.read(id, "a")
	}
	nd.change(0, "a")
	nd.want(t, 1, "invalidate a")
	nd.want(t, 2, "")
}

// With NOLOOP, a client gets no message about its own writes. The first argument of change is the
// writer.
func TestNoLoop(t *testing.T) {
	nd := newNode(2)
	nd.run(1, "TRACKING on NOLOOP")
	nd.run(2, "TRACKING on BCAST PREFIX a NOLOOP")
	if nd.trackers[1].NoLoop() != 1 || nd.trackers[2].NoLoop() != 2 {
		t.Error("NoLoop does not return the client's ID")
	}
	nd.read(1, "a")
	nd.change(1, "a")
	nd.want(t, 1, "")
	nd.want(t, 2, "invalidate a")
	nd.change(2, "a", "ab")
	nd.want(t, 1, "") // as in Redis, the client's own change has ended the tracking of the key
	nd.want(t, 2, "")
	nd.read(1, "a")
	nd.change(2, "a")
	nd.want(t, 1, "invalidate a")
	// Changed by both in one log entry: both must get a message.
	nd.Changed([]engine.Event{{Key: []byte("a"), Client: 2}, {Key: []byte("a"), Client: 1}, {Key: []byte("ax"), Client: 2}})
	nd.want(t, 2, "invalidate a")
}

// With BCAST, a client gets one sorted message per prefix, whether or not it has read the keys.
func TestBroadcast(t *testing.T) {
	nd := newNode(3)
	nd.run(1, "TRACKING on BCAST PREFIX user: PREFIX session:")
	nd.run(2, "TRACKING on BCAST")
	nd.read(1, "other")
	nd.change(0, "user:2", "user:1", "other", "user:1", "session:9")
	got := nd.clients[1].take()
	if got != "invalidate user:1 user:2; invalidate session:9" && got != "invalidate session:9; invalidate user:1 user:2" {
		t.Errorf("got %q", got)
	}
	nd.want(t, 2, "invalidate other session:9 user:1 user:2")
	if c := nd.Counts(); c != (Counts{Clients: 2, Prefixes: 3}) {
		t.Errorf("%+v", c)
	}
	nd.Changed([]engine.Event{{Name: "flushall"}})
	nd.want(t, 1, "invalidate _")
}

// With REDIRECT, messages go to another connection, and the tracking client learns when that
// connection is gone.
func TestRedirect(t *testing.T) {
	nd := newNode(3)
	nd.clients[1].resp3, nd.clients[2].resp3 = false, false
	nd.run(1, "TRACKING on REDIRECT 2")
	nd.read(1, "a")
	nd.change(0, "a")
	nd.want(t, 2, "") // without a subscription it cannot get messages
	nd.clients[2].subscribes = true
	nd.read(1, "a")
	nd.change(0, "a")
	nd.want(t, 2, "message __redis__:invalidate a")
	nd.Flush()
	nd.want(t, 2, "message __redis__:invalidate $-1")
	nd.want(t, 1, "")

	nd.run(3, "TRACKING on REDIRECT 1")
	nd.clients[1].resp3 = true
	nd.read(3, "b")
	nd.change(0, "b")
	nd.want(t, 1, "invalidate b")
	delete(nd.clients, 1)
	nd.read(3, "b")
	nd.change(0, "b")
	nd.want(t, 3, "tracking-redir-broken :1")
	if s := nd.trackers[3].State(); !s.Broken || s.Redirect != 1 {
		t.Errorf("%+v", s)
	}
}

// A RESP2 client without REDIRECT cannot get messages.
func TestRESP2WithoutRedirect(t *testing.T) {
	nd := newNode(1)
	nd.clients[1].resp3 = false
	nd.run(1, "TRACKING on")
	nd.read(1, "a")
	nd.change(0, "a")
	nd.want(t, 1, "")
	if c := nd.Counts(); c.Keys != 0 {
		t.Errorf("%+v", c)
	}
}

// Invalidations that occur before a reply is written are sent after the reply.
func TestMessagesWaitForTheReply(t *testing.T) {
	nd := newNode(1)
	nd.run(1, "TRACKING on")
	tracker := nd.trackers[1]
	tracker.Begin([]string{"a", "b"})
	nd.change(0, "a")
	tracker.Begin([]string{"c"})
	nd.change(0, "b", "c")
	nd.want(t, 1, "")
	tracker.End()
	nd.want(t, 1, "invalidate a; invalidate b; invalidate c")
	tracker.Begin([]string{"a"})
	nd.change(0, "a")
	nd.Flush()
	nd.change(0, "a")
	tracker.End()
	nd.want(t, 1, "invalidate _")
	// The memory of held messages is limited.
	var keys []string
	for i := range 2 * maxHeldBytes / 1000 {
		keys = append(keys, fmt.Sprint(i, strings.Repeat("x", 1000)))
	}
	tracker.Begin(keys)
	nd.change(0, keys...)
	if len(tracker.held) != 1 {
		t.Errorf("%d messages held", len(tracker.held))
	}
	tracker.End()
	nd.want(t, 1, "invalidate _")
}

// Beyond tracking-table-max-keys, keys are evicted from the table and their clients get
// invalidations.
func TestTableIsBounded(t *testing.T) {
	nd := newNode(2)
	nd.SetMax(100)
	nd.run(1, "TRACKING on")
	for i := range 1000 {
		nd.read(1, fmt.Sprint(i))
	}
	if c := nd.Counts(); c.Keys != 100 || c.Items != 100 || len(nd.trackers[1].keys) != 100 {
		t.Errorf("%+v, %d", c, len(nd.trackers[1].keys))
	}
	if n := len(nd.clients[1].got); n != 900 {
		t.Errorf("%d invalidated keys, want 900", n)
	}
	nd.SetMax(10)
	if n := len(nd.clients[1].got); n != 990 {
		t.Errorf("%d after a lower limit", n)
	}
	nd.SetMax(0)
	for i := range 1000 {
		nd.read(1, fmt.Sprint(i))
	}
	if c := nd.Counts(); c.Keys != 1000 {
		t.Errorf("%+v without a limit", c)
	}
}

// Under random reads and changes, no client ever keeps a stale value of a key that it tracks.
func TestCachesAreNeverStale(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	const clients, keys = 4, 12
	nd := newNode(clients)
	nd.SetMax(8)
	store := map[string]int{}
	caches := map[int64]map[string]int{}
	for id := range nd.trackers {
		caches[id] = map[string]int{}
		if got := nd.run(id, []string{"TRACKING on", "TRACKING on BCAST", "TRACKING on BCAST PREFIX k1 PREFIX k2", "TRACKING on OPTIN"}[id-1]); got != "+OK" {
			t.Fatal(got)
		}
	}
	applyInvalidations := func(id int64) {
		for _, m := range nd.clients[id].got {
			words := strings.Fields(m)[1:]
			if words[0] == "_" {
				clear(caches[id])
			}
			for _, k := range words {
				delete(caches[id], k)
			}
		}
		nd.clients[id].got = nil
	}
	for step := range 20000 {
		key := fmt.Sprint("k", rng.IntN(keys))
		switch id := 1 + rng.Int64N(clients); rng.IntN(10) {
		case 0, 1, 2:
			store[key] = step
			nd.change(0, key)
		case 3:
			if rng.IntN(50) == 0 {
				clear(store)
				nd.Changed([]engine.Event{{Name: "flushall"}})
			}
		default:
			if id == 3 && !strings.HasPrefix(key, "k1") && !strings.HasPrefix(key, "k2") {
				continue // not covered by its prefixes
			}
			if id == 4 {
				nd.run(id, "CACHING yes")
			}
			tracker := nd.trackers[id]
			var tracked []string
			if tracker.Tracks() {
				tracked = []string{key}
			}
			tracker.Begin(tracked)
			value := store[key]
			if rng.IntN(3) == 0 { // a write between the read and its reply
				store[key] = -step
				nd.change(0, key)
			}
			caches[id][key] = value
			tracker.End()
			tracker.EndCaching()
		}
		for id, cache := range caches {
			applyInvalidations(id)
			for k, v := range cache {
				if store[k] != v {
					t.Fatalf("step %d: client %d keeps %s=%d, the store has %d", step, id, k, v, store[k])
				}
			}
		}
	}
}

// CLIENT TRACKING and CLIENT CACHING have Redis's error texts. The command in before, if any, runs
// first.
func TestOptionErrors(t *testing.T) {
	for _, c := range []struct{ before, line, want string }{
		{"", "TRACKING maybe", "-ERR syntax error"},
		{"", "TRACKING on foo", "-ERR syntax error"},
		{"", "TRACKING on REDIRECT", "-ERR syntax error"},
		{"", "TRACKING on REDIRECT x", "-ERR value is not an integer or out of range"},
		{"", "TRACKING on REDIRECT 99", "-ERR The client ID you want redirect to does not exist"},
		{"", "TRACKING on REDIRECT 2 REDIRECT 2", "-ERR A client can only redirect to a single other client"},
		{"", "TRACKING on PREFIX a", "-ERR PREFIX option requires BCAST mode to be enabled"},
		{"", "TRACKING on BCAST OPTIN", "-ERR OPTIN and OPTOUT are not compatible with BCAST"},
		{"", "TRACKING on OPTIN OPTOUT", "-ERR You can't specify both OPTIN mode and OPTOUT mode"},
		{"", "TRACKING on BCAST PREFIX a PREFIX ab", "-ERR Prefix 'a' overlaps with another provided prefix 'ab'. Prefixes for a single client must not overlap."},
		{"TRACKING on BCAST PREFIX ab", "TRACKING on BCAST PREFIX a", "-ERR Prefix 'a' overlaps with an existing prefix 'ab'. Prefixes for a single client must not overlap."},
		{"TRACKING on BCAST PREFIX ab", "TRACKING on BCAST PREFIX c", "+OK"},
		{"TRACKING on", "TRACKING on BCAST", "-ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."},
		{"TRACKING on OPTIN", "TRACKING on OPTOUT", "-ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."},
		{"TRACKING on OPTIN", "TRACKING off REDIRECT 2", "+OK"},
		{"", "CACHING yes", "-ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"},
		{"TRACKING on", "CACHING yes", "-ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."},
		{"TRACKING on OPTIN", "CACHING no", "-ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."},
		{"TRACKING on OPTIN", "CACHING maybe", "-ERR syntax error"},
	} {
		nd := newNode(2)
		if c.before != "" {
			nd.run(1, c.before)
		}
		if got := nd.run(1, c.line); got != c.want {
			t.Errorf("%s, %s:\ngot  %s\nwant %s", c.before, c.line, got, c.want)
		}
	}
}

// No options cause a panic or leave anything in the table after tracking is turned off.
func FuzzParse(f *testing.F) {
	f.Add("on REDIRECT 1 BCAST PREFIX a PREFIX b NOLOOP")
	f.Fuzz(func(t *testing.T, line string) {
		nd := newNode(1)
		nd.run(1, "TRACKING "+line+" x")
		nd.run(1, "TRACKING on "+line)
		nd.change(0, line)
		nd.TurnOff(nd.trackers[1])
		if c := nd.Counts(); c != (Counts{}) {
			t.Errorf("left over: %+v", c)
		}
	})
}
