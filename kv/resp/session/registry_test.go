package session

import (
	"strings"
	"testing"
	"time"

	"pingd/kv/resp"
)

// fakeConn is a connection that records the calls of its methods.
type fakeConn struct {
	info                Info
	ended, cut, blocked bool
	dropped             bool
	failed              bool
}

func (f *fakeConn) Info() Info { return f.info }
func (f *fakeConn) End()       { f.ended = true }
func (f *fakeConn) Cut(string) { f.cut = true }
func (f *fakeConn) Drop()      { f.dropped = true }
func (f *fakeConn) Unblock(fail bool) bool {
	was := f.blocked
	f.blocked, f.failed = false, fail
	return was
}

// newRegistryWithConns returns a registry with n connections. Their IDs count from 1, and their
// addresses from h:0.
func newRegistryWithConns(n int) (*Registry, []*fakeConn) {
	s := NewRegistry()
	var all []*fakeConn
	for range n {
		f := &fakeConn{info: Info{ID: s.NextID(), Addr: "h:" + string(rune('0'+len(all))), Queued: -1, Created: time.Now(), Active: time.Now()}}
		s.Add(f.info.ID, f, 100 /* limit */, false /* replaceable */)
		all = append(all, f)
	}
	return s, all
}

// runCommand calls the handler f with the words of line, and returns its reply.
func runCommand(f func(*resp.Writer, [][]byte), line string) string {
	w := &resp.Writer{Proto: 2}
	var args [][]byte
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	f(w, args)
	return string(w.Out)
}

// The registry enforces its limit, lists connections oldest first, and closes only those that it
// still has.
func TestRegistry(t *testing.T) {
	s, all := newRegistryWithConns(3)
	if added, displaced := s.Add(99, &fakeConn{}, 3 /* limit */, true /* replaceable */); added || displaced || s.Count() != 3 {
		t.Error("limit exceeded")
	}
	for i, c := range s.All() {
		if c != Conn(all[i]) {
			t.Error("not in order of age")
		}
	}
	s.Remove(2)
	if s.Get(2) != nil || s.Get(3) != Conn(all[2]) || s.Count() != 2 {
		t.Error("not removed")
	}
	if n := s.EndAll(); n != 2 || !all[0].ended || all[1].ended {
		t.Errorf("%d ended", n)
	}
	s.CutAll("x")
	if !all[0].cut || all[1].cut {
		t.Error("CutAll must cut exactly the registered connections")
	}
	s.Close()
	if added, _ := s.Add(4, &fakeConn{}, 100 /* limit */, false /* replaceable */); added {
		t.Error("added after Close")
	}
}

// CLIENT KILL selects the right connections. There are three, with the indexes 0 to 2, the IDs 1 to
// 3 and the addresses h:0 to h:2. The first is the caller.
func TestKill(t *testing.T) {
	for _, c := range []struct {
		line, want string
		self       bool   // the client kills its own connection
		ended      string // the indexes of the connections that are closed
	}{
		{"CLIENT KILL h:1", "+OK\r\n", false, "1"},
		{"CLIENT KILL h:0", "+OK\r\n", true, ""},
		{"CLIENT KILL x", "-ERR No such client\r\n", false, ""},
		{"CLIENT KILL ID 3", ":1\r\n", false, "2"},
		{"CLIENT KILL ID 1", ":0\r\n", false, ""},
		{"CLIENT KILL ID 1 SKIPME no", ":1\r\n", true, ""},
		{"CLIENT KILL TYPE normal", ":2\r\n", false, "12"},
		{"CLIENT KILL ID", "-ERR No such client\r\n", false, ""},
		{"CLIENT KILL ID x y", "-ERR syntax error\r\n", false, ""},
	} {
		s, all := newRegistryWithConns(3)
		self := false
		got := runCommand(func(w *resp.Writer, a [][]byte) { self = s.ClientKill(w, all[0], a) }, c.line)
		ended := ""
		for i, f := range all {
			if f.ended {
				ended += string(rune('0' + i))
			}
		}
		if got != c.want || self != c.self || ended != c.ended {
			t.Errorf("%s: %q, self %v, ended %q", c.line, got, self, ended)
		}
	}
}

func TestKillSkipsClosingConnections(t *testing.T) {
	s, all := newRegistryWithConns(3)
	all[1].info.Closing = true
	if got := runCommand(func(w *resp.Writer, a [][]byte) { s.ClientKill(w, all[0], a) }, "CLIENT KILL TYPE normal"); got != ":1\r\n" || all[1].ended || !all[2].ended {
		t.Errorf("%q, ended %t %t", got, all[1].ended, all[2].ended)
	}
}

// CLIENT LIST prints one line for each connection that its options select.
func TestList(t *testing.T) {
	s, all := newRegistryWithConns(3)
	all[1].info.Channels = 1
	for line, want := range map[string]int{
		"CLIENT LIST": 3, "CLIENT LIST TYPE pubsub": 1, "CLIENT LIST TYPE replica": 0, "CLIENT LIST ID 1 3 9": 2,
	} {
		if got := runCommand(s.ClientList, line); strings.Count(got, "id=") != want {
			t.Errorf("%s: %q", line, got)
		}
	}
	if got := runCommand(s.ClientList, "CLIENT LIST TYPE x"); got != "-ERR Unknown client type 'x'\r\n" {
		t.Error(got)
	}
	if got := runCommand(func(w *resp.Writer, _ [][]byte) { ClientInfo(w, all[1]) }, "CLIENT INFO"); !strings.Contains(got, "id=2 addr=h:1 ") {
		t.Error(got)
	}
}

// CLIENT UNBLOCK replies with 1 only for a connection that is blocked, which here is the one with
// ID 2.
func TestUnblock(t *testing.T) {
	s, all := newRegistryWithConns(2)
	all[1].blocked = true
	for _, c := range []struct{ line, want string }{
		{"CLIENT UNBLOCK x", "-ERR value is not an integer or out of range\r\n"},
		{"CLIENT UNBLOCK 2 maybe", "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n"},
		{"CLIENT UNBLOCK 2 error x", "-ERR syntax error\r\n"},
		{"CLIENT UNBLOCK 1", ":0\r\n"},
		{"CLIENT UNBLOCK 9", ":0\r\n"},
		{"CLIENT UNBLOCK 2 error", ":1\r\n"},
		{"CLIENT UNBLOCK 2", ":0\r\n"},
	} {
		if got := runCommand(s.ClientUnblock, c.line); got != c.want {
			t.Errorf("%s: %q", c.line, got)
		}
	}
}

// At the limit, a new connection replaces the oldest unauthenticated connection. It never replaces
// an authenticated one.
func TestUnauthenticatedConnectionsAreReplaced(t *testing.T) {
	s, authenticated := newRegistryWithConns(1)
	var others []*fakeConn
	add := func(replaceable bool) (added, displaced bool) {
		f := &fakeConn{info: Info{ID: s.NextID()}}
		others = append(others, f)
		return s.Add(f.info.ID, f, 4 /* limit */, replaceable)
	}
	for range 3 {
		if added, displaced := add(true); !added || displaced {
			t.Fatal("not added below the limit")
		}
	}
	// The first of the three logs in, so the next two connections displace the second and the
	// third.
	s.Keep(others[0].info.ID)
	for i, replaceable := range []bool{true, false} {
		if added, displaced := add(replaceable); !added || !displaced || s.Count() != 4 {
			t.Fatalf("connection %d: added %t, displaced %t, %d connections", i, added, displaced, s.Count())
		}
	}
	if others[0].dropped || !others[1].dropped || !others[2].dropped || others[3].dropped {
		t.Error("the dropped connections are not the two oldest unauthenticated ones")
	}
	s.Remove(others[3].info.ID)
	s.Remove(others[1].info.ID) // already dropped; its goroutine exits late
	if added, displaced := add(false); !added || displaced {
		t.Error("there is no room after a connection was removed")
	}
	if added, displaced := add(true); added || displaced || authenticated[0].dropped || s.Count() != 4 {
		t.Error("an authenticated connection was dropped")
	}
	s.Close()
	if added, _ := add(true); added {
		t.Error("added after Close")
	}
}
