package server

import "testing"

// The expected slots come from the Redis Cluster specification and from redis-cli --cluster.
func TestHashSlot(t *testing.T) {
	for key, want := range map[string]uint16{
		"123456789": 0x31C3 % hashSlots, "foo": 12182, "bar": 5061, "": 0, "a": 15495, "{user1000}.following": 3443, "{user1000}.followers": 3443,
		"foo{}{bar}": 8363, "foo{{bar}}zap": hashSlot([]byte("{bar")), "foo{bar}{zap}": 5061, "user1000": 3443,
	} {
		if got := hashSlot([]byte(key)); got != want {
			t.Errorf("%q is in slot %d, want %d", key, got, want)
		}
	}
}

// A follower's error for a write depends on the policy and on whether the leader's address is
// known. 12182 is the hash slot of the key foo.
func TestFollowerWriteError(t *testing.T) {
	for _, c := range []struct {
		mode  WritePolicy
		addr  string // of the leader
		known bool   // there is a leader
		want  string
	}{
		{ReplyReadOnly, "h:1", true, "READONLY You can't write against a read only replica."},
		{ReplyReadOnly, "", false, "READONLY You can't write against a read only replica."},
		{ReplyMoved, "h:1", true, "MOVED 12182 h:1"},
		{ReplyMoved, "", true, "CLUSTERDOWN The cluster is down"},
		{ReplyMoved, "h:1", false, "CLUSTERDOWN The cluster is down"},
	} {
		if got := followerWriteError(c.mode, []byte("foo"), c.addr, c.known); got != c.want {
			t.Errorf("%+v gives %q", c, got)
		}
	}
}

func FuzzHashSlot(f *testing.F) {
	f.Add([]byte("{a}b"))
	f.Fuzz(func(t *testing.T, key []byte) {
		if s := hashSlot(key); s >= hashSlots {
			t.Errorf("slot %d", s)
		}
	})
}

func TestParseWritePolicy(t *testing.T) {
	for setting, want := range map[string]WritePolicy{"": ForwardWrites, "forward": ForwardWrites, "readonly": ReplyReadOnly, "moved": ReplyMoved} {
		if got := ParseWritePolicy(setting); got != want {
			t.Errorf("%q is %q", setting, got)
		}
	}
}
