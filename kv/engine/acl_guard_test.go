package engine

import (
	"bytes"
	"strings"
	"testing"

	"pingd/kv/acl"
	"pingd/kv/spec"
)

// release02Level is the log format version of release 0.2, in which the engine does not check the
// permissions of every command yet.
const release02Level = 5

// applyAs runs one command with the given Command.Rights, in an entry of the given log format
// version, and returns its reply. Empty rights are unrestricted. Other rights name a user, stand
// for applications (which may not write under /pingd/), or are ACL rules, one on each line.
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

// Each call writes a system key in a way that the permission check of 0.2 misses. Entries of that
// release must still create the key, as its replicas do, and newer entries must not.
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
			for level, want := range map[uint8]string{release02Level: ":1", accessLevel: ":0"} {
				e := New(Options{})
				applyAtMillis(e, 1, "GEOADD", "g", "1", "1", "a")
				applyAs(e, level, rights, append([]string{"EVAL", forwardingScript, "0"}, strings.Fields(call)...)...)
				wantReply(t, applyAtMillis(e, 1, "EXISTS", key), want)
			}
		})
	}
	e := New(Options{})
	wantReply(t, applyAs(e, release02Level, acl.ApplicationRights, "SET", key, "1"), "+OK")
	wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "SET", key, "1"), "-NOPERM")
}

// ONCE must not be a way around the commands that scripts may not run. Entries of 0.2 keep that
// loophole, so that they are replayed unchanged.
func TestScriptsCannotRunForbiddenCommandsThroughOnce(t *testing.T) {
	e := New(Options{})
	for _, call := range []string{"FUNCTION FLUSH", "EVAL return 0", "SCRIPT FLUSH"} {
		words := append([]string{"EVAL", forwardingScript, "0", "ONCE", call, "1000"}, strings.Fields(call)...)
		wantReply(t, applyAs(e, accessLevel, "", words...), "not allowed from script")
	}
	wantReply(t, applyAs(e, release02Level, "", "EVAL", forwardingScript, "0", "ONCE", "t", "1000", "FUNCTION", "FLUSH"), "+OK")
}

// A command is checked against the rules that its user has when the entry is applied. PINGD.USER
// name new old replaces the rules of a user, and empty rules mean that the user does not exist.
func TestEntryUsesTheCurrentRulesOfItsUser(t *testing.T) {
	e := New(Options{})
	shop := acl.UserRights("shop")
	const before, after = "+@all\n~a\n~b", "+@all\n~a"
	applyAtMillis(e, 1, "PINGD.USER", "shop", before, "")
	wantReply(t, applyAs(e, accessLevel, shop, "MSET", "a", "1", "b", "1"), "+OK")
	applyAtMillis(e, 1, "PINGD.USER", "shop", after, before)
	digest := e.Digest()
	wantReply(t, applyAs(e, accessLevel, shop, "MSET", "a", "2", "b", "2"), "-NOPERM")
	wantReply(t, applyAs(e, accessLevel, shop, "ONCE", "t", "1000", "DEL", "a", "b"), "-NOPERM")
	if e.Digest() != digest {
		t.Error("a refused command has changed the state")
	}
	applyAtMillis(e, 1, "PINGD.USER", "shop", "", after)
	wantReply(t, applyAs(e, accessLevel, shop, "GET", "a"), "-NOPERM")
}

// One selector has to permit all keys of a command, including those that are not in its arguments.
func TestGuardDoesNotCombineSelectors(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "RPUSH", "l", "1")
	applyAtMillis(e, 1, "MSET", "a1", "A", "b1", "B")
	const rules = "+@all\n~l\n~a*\n(\n+@all\n~l\n~b*\n)"
	wantReply(t, applyAs(e, accessLevel, rules, "SORT", "l", "GET", "b*"), "B")
	wantReply(t, applyAs(e, accessLevel, rules, "SORT", "l", "GET", "a*", "GET", "b*"), "-NOPERM")
}

// A client that may only read a key must not be refused because its lookup removes the expired key.
func TestReaderMayTriggerExpiry(t *testing.T) {
	e := New(Options{})
	for i := range 2 * expirePerApply { // more than the entry removes before its commands run
		applyAtMillis(e, 1, "SET", strings.Repeat("k", i+1), "1", "PXAT", "5")
	}
	applyAtMillis(e, 1, "SET", "str", "1", "PXAT", "6")
	applyAtMillis(e, 1, "HSETEX", "hash", "PXAT", "6", "FIELDS", "1", "a", "1")
	var out Replies
	e.Apply(Stamp{UnixMilli: 9}, []Command{{Proto: 2, Args: args("EXISTS", "str", "hash"), Rights: "+@all\n%R~*"}}, &out)
	wantReply(t, string(out.Buf), ":0")
}

// Raising the log format version prevents a downgrade, so only commands whose keys the client's
// node cannot check reliably may ask for it. A want of 0 means that any version will do.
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
			applyAtMillis(e, 1, "PINGD.USER", "shop", "+@all\n~shop:*", "")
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
