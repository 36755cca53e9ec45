//go:build e2e

package acl

import (
	"context"
	"math/rand"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
	"pingd/kv/spec"
)

// sampleCalls are the commands whose permissions are compared for each random user.
var sampleCalls = strings.Split(strings.TrimSpace(`
get a1
GET b
set a1 x
set a1 x GET
set b x EX 10
mget a1 b
mget a1 c1 d
mset a1 x b y
del a1
exists a1 b
copy a1 b
rename a1 c1
strlen b
append a1 x
getdel a1
hgetall a1
lpush d x
lmpop 2 a1 b LEFT
lmpop 5 a1
blpop a1 b 0
zunionstore a1 2 b c1
sort a1
sort a1 STORE b
sort_ro c1
bitfield a1 GET u8 0
bitfield a1 SET u8 0 1
eval return 1 a1
eval return 2 a1 b x
eval_ro return 1 a1
publish news.x m
publish n m
spublish m m
subscribe n news.y
psubscribe news.*
psubscribe n
ssubscribe m
unsubscribe x
config get x
config set a b
client id
client list
select 0
select 1
debug object x
auth x
hello
ping
multi
exec
watch a1 b
keys *
flushall
info
acl whoami
acl setuser x
object encoding a1
memory usage b
script load x
nope a
get
`), "\n")

// TestUsersLikeRedis applies the same random rules to a User and to a user of a real Redis, and
// compares the errors, ACL LIST and ACL DRYRUN. pingd lists command rules in a different order than
// Redis. So the test also gives pingd's list to a second user in Redis, which must then equal the
// first.
func TestUsersLikeRedis(t *testing.T) {
	server := startRedis(t)
	rnd := rand.New(rand.NewSource(1))
	u, _ := NewUser().With([]string{"reset"})
	server.do(t, "ACL", "SETUSER", "u", "reset")
	changed := 0
	for range 500 {
		var rules []string
		for range 1 + rnd.Intn(4) {
			rule := sampleRules[rnd.Intn(len(sampleRules))]
			rules = append(rules, strings.ReplaceAll(rule, "_", " ")) // in sampleRules, "_" stands for a space
		}
		want := server.do(t, append([]string{"ACL", "SETUSER", "u"}, rules...)...).Text
		next, err := u.With(rules)
		got := "OK"
		if err != nil {
			got = "ERR " + err.Error()
		}
		if got != want {
			t.Fatalf("%q after %s:\n got %q\nwant %q", rules, u, got, want)
		}
		if err != nil {
			continue
		}
		changed++
		u = next
		compareUser(t, server, u, rules)
		again := DecodeUser(u.Encode())
		sameCommands := slices.EqualFunc(again.selectors, u.selectors, func(a, b selector) bool {
			return slices.Equal(a.permitted, b.permitted) && a.allCommands == b.allCommands
		})
		if again.String() != u.String() || !sameCommands {
			t.Fatalf("%s is %s after Encode and DecodeUser", u, again)
		}
		if rnd.Intn(8) == 0 {
			u, _ = u.With([]string{"reset"})
			server.do(t, "ACL", "SETUSER", "u", "reset")
		}
	}
	if changed < 100 {
		t.Errorf("only %d of the random rules were valid", changed)
	}
}

// compareUser checks that u equals the user "u" in Redis. rules are the latest changes, for failure
// messages.
func compareUser(t *testing.T, server *redis, u *User, rules []string) {
	t.Helper()
	words := append([]string{"ACL", "SETUSER", "copy", "reset"}, u.Rules()...)
	if got := server.do(t, words...).Text; got != "OK" {
		t.Fatalf("%q: Redis refuses %q: %s", rules, words, got)
	}
	list := server.do(t, "ACL", "LIST").Items // sorted by name: copy, default, u
	original, copied := list[2].Text, list[0].Text
	sorted := func(line string) []string { return slices.Sorted(strings.FieldsSeq(line)) } // first arguments are in any order
	if !slices.Equal(sorted(strings.TrimPrefix(original, "user u ")), sorted(strings.TrimPrefix(copied, "user copy "))) {
		t.Fatalf("%q: the rules %s differ in Redis:\n got %s\nwant %s", rules, u, copied, original)
	}
	if got, want := withoutCommands(u.String()), withoutCommands(strings.TrimPrefix(original, "user u ")); got != want {
		t.Fatalf("%q: ACL LIST\n got %s\nwant %s", rules, got, want)
	}
	for _, line := range sampleCalls {
		call := strings.Fields(line)
		if call[0] == "eval" || call[0] == "eval_ro" {
			call = slices.Insert(call, 2, "1") // the number of keys; the words after it are keys and arguments
		}
		cmd := spec.Find(args(call...))
		if cmd == nil || !cmd.ArityOK(len(call)) {
			continue
		}
		got := "OK"
		if d := u.Check(cmd, args(call...)); d.Reason != Permitted {
			got = d.DryRun()
		}
		want := server.do(t, append([]string{"ACL", "DRYRUN", "u"}, call...)...).Text
		if got != want {
			t.Fatalf("user %s, %s:\n got %s\nwant %s", u, line, got, want)
		}
	}
}

// withoutCommands removes the command rules, which come last in each selector.
func withoutCommands(rules string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(rules), func(w string) bool { return w[0] == '+' || w[0] == '-' }), " ")
}

// redis is a connection to a real redis-server that the test started.
type redis struct{ conn *respclient.Conn }

func startRedis(t *testing.T) *redis {
	t.Helper()
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.Command(testkit.Need(t, "redis-server", "redis-server"), "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	var conn net.Conn
	testkit.Await(t, func(ctx context.Context) (err error) {
		conn, err = testkit.Dialer(t)(ctx, addr)
		return err
	})
	t.Cleanup(func() { conn.Close() })
	return &redis{respclient.NewConn(conn)}
}

// do sends a command and returns its reply, which may be an error reply.
func (r *redis) do(t *testing.T, words ...string) respclient.Reply {
	t.Helper()
	if err := r.conn.Send(respclient.AppendCommand(nil, words...)); err != nil {
		t.Fatal(err)
	}
	reply, err := r.conn.Read()
	if err != nil {
		t.Fatal(err)
	}
	return reply
}
