package engine

import (
	"bytes"
	"testing"
)

// TestUsersAreKept checks that ACL users survive a snapshot and FLUSHALL. PINGD.USER name rules
// before sets the rules of a user if they currently equal before, and replies with the new version
// of the users. Otherwise it replies with the current rules. Empty rules mean that the user does
// not exist.
func TestUsersAreKept(t *testing.T) {
	e, changes := New(Options{}), 0
	e.OnUsers(func() { changes++ })
	do := func(words ...string) string { return applyAtMillis(e, 1_000_000, words...) }
	for _, c := range []struct{ name, rules, before, want string }{
		{"a", "on\n+get", "", ":1\r\n"},
		{"a", "off", "", "$7\r\non\n+get\r\n"}, // another client changed the user first
		{"b", "on", "", ":2\r\n"},
		{"a", "off", "on\n+get", ":3\r\n"},
		{"b", "", "on", ":4\r\n"},
	} {
		if got := do("PINGD.USER", c.name, c.rules, c.before); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
	if changes != 4 {
		t.Errorf("%d changes were reported", changes)
	}
	do("FLUSHALL")
	snap := e.Snapshot()
	do("PINGD.USER", "a", "", "off")
	var b bytes.Buffer
	if _, err := snap.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	restored := New(Options{})
	restored.OnUsers(func() { changes++ })
	if err := restored.Restore(&b); err != nil {
		t.Fatal(err)
	}
	// The removal of user a and the restore have each reported one more change.
	if u := restored.Users(); changes != 6 || u.Version != 4 || len(u.Rules) != 1 || u.Rules["a"] != "off" {
		t.Errorf("%d changes, restored %+v", changes, u)
	}
	if e.Digest() == restored.Digest() {
		t.Error("the digest does not include the users")
	}
	if got := applyAtMillis(restored, 1_000_000, "PINGD.USERS"); got != ":4\r\n" {
		t.Errorf("PINGD.USERS: %q", got)
	}
}
