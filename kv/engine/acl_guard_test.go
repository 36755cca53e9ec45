package engine

import (
	"bytes"
	"strings"
	"testing"

	"pingd/kv/acl"
	"pingd/kv/spec"
)

// applyAs runs one command with the given Command.Rights, in an entry of the given log format
// version, and returns its reply.
func applyAs(e *Engine, level uint8, rights string, words ...string) string {
	var out Replies
	e.Apply(Stamp{UnixMilli: 1, Seed: 1, Level: level}, []Command{{Proto: 2, Args: args(words...), Rights: rights}}, &out)
	return string(out.At(0))
}

// snapshotImage returns the bytes of a snapshot of e.
func snapshotImage(t *testing.T, e *Engine) []byte {
	t.Helper()
	snap := e.Snapshot()
	defer snap.Close()
	var image bytes.Buffer
	if _, err := snap.WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	return image.Bytes()
}

func wantReply(t *testing.T, got, wantPart string) {
	t.Helper()
	if !strings.Contains(got, wantPart) {
		t.Errorf("got %q, want %q in it", got, wantPart)
	}
}

// forwardingScript runs the command in its arguments.
const forwardingScript = "return redis.call(unpack(ARGV))"

// Replicas of 0.2 permit these scripts, so entries of that release must have the same effect here.
func TestOldEntriesKeepTheirPermissionChecks(t *testing.T) {
	const key = "/pingd/options/x"
	for _, call := range []string{
		"GEORADIUS g 1 1 9 km STORE mine STORE " + key,
		"GEORADIUSBYMEMBER g a 9 km STOREDIST mine STOREDIST " + key,
		"SORT g ALPHA STORE BY STORE " + key,
		"ONCEINCR " + key + " 1000 t",
	} {
		t.Run(call, func(t *testing.T) {
			rights := acl.Applications().Encode()
			for level, want := range map[uint8]string{5: ":1", 6: ":0"} {
				e := New(Options{})
				applyAt(e, 1, "GEOADD", "g", "1", "1", "a")
				applyAs(e, level, rights, append([]string{"EVAL", forwardingScript, "0"}, strings.Fields(call)...)...)
				wantReply(t, applyAt(e, 1, "EXISTS", key), want)
			}
		})
	}
	e := New(Options{})
	wantReply(t, applyAs(e, 5, acl.ApplicationRights, "SET", key, "1"), "+OK")
	wantReply(t, applyAs(e, 6, acl.ApplicationRights, "SET", key, "1"), "-NOPERM")
}

func TestScriptsCannotRunForbiddenCommandsThroughOnce(t *testing.T) {
	e := New(Options{})
	for _, call := range []string{"FUNCTION FLUSH", "EVAL return 0", "SCRIPT FLUSH"} {
		words := append([]string{"EVAL", forwardingScript, "0", "ONCE", call, "1000"}, strings.Fields(call)...)
		wantReply(t, applyAs(e, 6, "", words...), "not allowed from script")
	}
	wantReply(t, applyAs(e, 5, "", "EVAL", forwardingScript, "0", "ONCE", "t", "1000", "FUNCTION", "FLUSH"), "+OK")
}

func TestEntryUsesTheCurrentRulesOfItsUser(t *testing.T) {
	e := New(Options{})
	shop := acl.UserRights("shop")
	const before, after = "+@all\n~a\n~b", "+@all\n~a"
	applyAt(e, 1, "PINGD.USER", "shop", before, "")
	wantReply(t, applyAs(e, 6, shop, "MSET", "a", "1", "b", "1"), "+OK")
	applyAt(e, 1, "PINGD.USER", "shop", after, before)
	digest := e.Digest()
	wantReply(t, applyAs(e, 6, shop, "MSET", "a", "2", "b", "2"), "-NOPERM")
	wantReply(t, applyAs(e, 6, shop, "ONCE", "t", "1000", "DEL", "a", "b"), "-NOPERM")
	if e.Digest() != digest {
		t.Error("a refused command has changed the state")
	}
	applyAt(e, 1, "PINGD.USER", "shop", "", after)
	wantReply(t, applyAs(e, 6, shop, "GET", "a"), "-NOPERM")
}

// One selector has to permit all keys of a command, including those that are not in its arguments.
func TestGuardDoesNotCombineSelectors(t *testing.T) {
	e := New(Options{})
	applyAt(e, 1, "RPUSH", "l", "1")
	applyAt(e, 1, "MSET", "a1", "A", "b1", "B")
	const rules = "+@all\n~l\n~a*\n(\n+@all\n~l\n~b*\n)"
	wantReply(t, applyAs(e, 6, rules, "SORT", "l", "GET", "b*"), "B")
	wantReply(t, applyAs(e, 6, rules, "SORT", "l", "GET", "a*", "GET", "b*"), "-NOPERM")
}

// A client that may only read a key must not be refused because its lookup removes the expired key.
func TestReaderMayTriggerExpiry(t *testing.T) {
	e := New(Options{})
	for i := range 2 * expirePerApply { // more than the entry removes before its commands run
		applyAt(e, 1, "SET", strings.Repeat("k", i+1), "1", "PXAT", "5")
	}
	applyAt(e, 1, "SET", "str", "1", "PXAT", "6")
	applyAt(e, 1, "HSETEX", "hash", "PXAT", "6", "FIELDS", "1", "a", "1")
	var out Replies
	e.Apply(Stamp{UnixMilli: 9}, []Command{{Proto: 2, Args: args("EXISTS", "str", "hash"), Rights: "+@all\n%R~*"}}, &out)
	wantReply(t, string(out.Buf), ":0")
}

func TestOnlyCommandsThatNeedItRaiseTheLevel(t *testing.T) {
	for _, tc := range []struct {
		rights, call string
		want         uint8
	}{
		{"", "MSETEX 1 k v", 0},
		{acl.ApplicationRights, "SET k v", 0},
		{acl.ApplicationRights, "MSETEX 1 k v", accessLevel},
		{acl.UserRights("shop"), "ONCE t 1 BLPOP k 0", accessLevel},
		{acl.ApplicationRights, "GEORADIUS g 1 1 1 km", accessLevel},
		{acl.ApplicationRights, "ONCE t 1 KEYS *", accessLevel},
		{acl.ApplicationRights, "FUNCTION FLUSH", spec.Level},
	} {
		if got := LevelWanted([]Command{{Args: args(strings.Fields(tc.call)...), Rights: tc.rights}}); got != tc.want {
			t.Errorf("%s with rights %q: level %d, want %d", tc.call, tc.rights, got, tc.want)
		}
	}
}

func BenchmarkRights(b *testing.B) {
	for name, rights := range map[string]string{"unrestricted": "", "application": acl.ApplicationRights, "user": acl.UserRights("shop")} {
		b.Run(name, func(b *testing.B) {
			e := New(Options{})
			applyAt(e, 1, "PINGD.USER", "shop", "+@all\n~shop:*", "")
			cmds := make([]Command, 100)
			for i := range cmds {
				cmds[i] = Command{Proto: 2, Args: args("SET", "shop:1", "value"), Spec: spec.Named("set"), Rights: rights}
			}
			var out Replies
			b.ReportAllocs()
			for b.Loop() {
				out.Reset()
				e.Apply(Stamp{UnixMilli: 1}, cmds, &out)
			}
		})
	}
}
