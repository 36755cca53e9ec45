package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"

	"pingd/integration/testkit"
)

// Nodes are tried in this order: the leader, healthy members, other members, seeds, and last the
// nodes that are avoided after a failure.
func TestRankAddrs(t *testing.T) {
	now := time.Unix(1000, 0)
	members := []Member{
		{Name: "a", Redis: "a:1", Alive: true},
		{Name: "b", Redis: "b:1"},
		{Name: "c", Redis: "c:1", Alive: true, Leader: true},
		{Name: "d", Redis: "d:1", Alive: true},
		{Name: "e", Alive: true}, // advertises no Redis address
	}
	for _, tc := range []struct {
		name    string
		members []Member
		seeds   []string
		avoided map[string]time.Duration // for how long each address is avoided
		want    string
	}{
		{"seeds alone", nil, []string{"x:1", "y:1"}, nil, "x:1 y:1"},
		{"leader, living, dead, seeds", members, []string{"x:1"}, nil, "c:1 a:1 d:1 b:1 x:1"},
		{"a seed that is a member", members, []string{"a:1"}, nil, "c:1 a:1 d:1 b:1"},
		{"leader to be avoided", members, nil, map[string]time.Duration{"c:1": time.Second}, "a:1 d:1 b:1 c:1"},
		{
			"avoided for a longer time comes later", members, nil,
			map[string]time.Duration{"c:1": 2 * time.Second, "a:1": time.Second},
			"d:1 b:1 a:1 c:1",
		},
		{"no longer avoided", members, nil, map[string]time.Duration{"c:1": -time.Second}, "c:1 a:1 d:1 b:1"},
		{
			"all to be avoided", nil,
			[]string{"x:1", "y:1"},
			map[string]time.Duration{"x:1": 2 * time.Second, "y:1": time.Second},
			"y:1 x:1",
		},
	} {
		avoidUntil := func(addr string) time.Time {
			if d, ok := tc.avoided[addr]; ok {
				return now.Add(d)
			}
			return time.Time{}
		}
		if got := strings.Join(rankAddrs(tc.members, tc.seeds, avoidUntil, now), " "); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// Each error is classified by whether the command may have run, and whether another node is worth
// trying.
func TestClassify(t *testing.T) {
	refused := &connectError{&net.OpError{Op: "dial", Err: errors.New("connection refused")}}
	slow := &net.OpError{Op: "read", Err: timeoutError{}}
	for _, tc := range []struct {
		err   error
		want  outcome
		ran   bool // the command may have run without a result
		final bool // another node would give the same result
	}{
		{nil, replied, false, true},
		{redis.Error("WRONGTYPE Operation against a key holding the wrong kind of value"), rejected, false, true},
		{redis.Error("ERR unknown command"), rejected, false, true},
		{redis.Error("NOAUTH Authentication required."), authFailed, false, true},
		{fmt.Errorf("init: %w", redis.Error("WRONGPASS invalid username-password pair")), authFailed, false, true},
		{redis.Error("CLUSTERDOWN no leader"), notRun, false, false},
		{redis.Error("LOADING"), notRun, false, false},
		{redis.Error("ASK 1 h:1"), notRun, false, false},
		{redis.Error("ASKING for trouble"), rejected, false, true},
		{redis.Error("UNCERTAIN leader lost"), uncertain, true, false},
		{refused, unreachable, false, false},
		{fmt.Errorf("get connection: %w", refused), unreachable, false, false},
		{&connectError{fmt.Errorf("send password: %w", slow)}, unreachable, false, false},
		{slow, silent, true, false},
		{io.EOF, broken, true, false},
		{errors.New("anything"), broken, true, false},
	} {
		got := classify(tc.err)
		if got != tc.want || got.mayHaveRun() != tc.ran || got.final() != tc.final {
			t.Errorf("%v: outcome %d ran %v final %v, want %d %v %v", tc.err, got, got.mayHaveRun(), got.final(), tc.want, tc.ran, tc.final)
		}
	}
}

type timeoutError struct{}

func (timeoutError) Error() string { return "i/o timeout" }
func (timeoutError) Timeout() bool { return true }

// Only commands that are known to change nothing count as safe to retry.
func TestIsReadOnly(t *testing.T) {
	for _, tc := range []struct {
		args []any
		want bool
	}{
		{[]any{"get", "k"}, true},
		{[]any{"SCAN", "0"}, true},
		{[]any{"SET", "k", "v"}, false},
		{[]any{"GETDEL", "k"}, false},
		{[]any{"NEWCOMMAND"}, false},
		{[]any{[]byte("GET"), "k"}, false}, // anything but a string counts as a write
		{[]any{"PINGD", "members"}, true},
		{[]any{"PINGD", "REMOVE", "a"}, false},
		{[]any{"PINGD"}, false},
	} {
		if got := isReadOnly(tc.args); got != tc.want {
			t.Errorf("%v: %v", tc.args, got)
		}
	}
}

// The member list is a JSON array, or an object with that array. Unknown fields are ignored.
func TestParseMembers(t *testing.T) {
	want := []Member{{Name: "a", Redis: "a:1", Voter: true, Leader: true, Alive: true}}
	for _, text := range []string{
		`[{"name":"a","redis":"a:1","voter":true,"leader":true,"alive":true,"lag":3}]`,
		` {"members":[{"Name":"a","Redis":"a:1","Voter":true,"Leader":true,"Alive":true}],"term":4}`,
	} {
		if got, err := parseMembers([]byte(text)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %+v %v", text, got, err)
		}
	}
	for _, text := range []string{"", "x", `"a"`, `[{"name":1}]`} {
		if got, err := parseMembers([]byte(text)); err == nil {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

// startPingdFake starts a fake node that implements the subcommands of PINGD.
func startPingdFake(t *testing.T, members func() []Member) *fakeNode {
	t.Helper()
	return startFake(t, func(args []string) string {
		switch {
		case args[0] != "PINGD":
			return "+OK\r\n"
		case args[1] == "MEMBERS":
			b, _ := json.Marshal(members())
			return bulk(string(b))
		case args[1] == "PEER":
			return bulk(`{"name":"a"}`)
		case args[1] == "STATUS":
			return bulk(`{"term":7}`)
		default:
			return "+OK\r\n"
		}
	})
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

// The client learns the leader from its seed, and then works without the seed.
func TestMembersAreLearned(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var list []Member
		members := func() []Member { return list }
		a, b := startPingdFake(t, members), startPingdFake(t, members)
		list = []Member{
			{Name: "a", Redis: a.addr, Alive: true, Voter: true},
			{Name: "b", Redis: b.addr, Alive: true, Voter: true, Leader: true},
		}
		c := connect(t, a.addr)
		mustDo(t, c, "SET", "k", "v") // goes to the seed
		testkit.Eventually(t, "commands to go to the leader", func() bool {
			mustDo(t, c, "SET", "k", "v")
			return b.count("SET") > 0
		})
		before := a.count("SET")
		mustDo(t, c, "SET", "k", "v")
		if a.count("SET") != before {
			t.Error("the seed gets commands although the leader is known")
		}
		a.stop()
		mustDo(t, c, "SET", "k", "v")
	})
}

// The methods for cluster administration send the right subcommands of PINGD and parse their
// replies.
func TestPingdSubcommands(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		want := []Member{{Name: "a", Redis: "127.0.0.1:1", Alive: true}}
		f := startPingdFake(t, func() []Member { return want })
		c := connect(t, f.addr)
		ctx := timeoutContext(t, 5*time.Second)
		if got, err := c.Members(ctx); err != nil || !slices.Equal(got, want) {
			t.Errorf("Members: %+v %v", got, err)
		}
		if got, err := c.Status(ctx); err != nil || string(got) != `{"term":7}` {
			t.Errorf("Status: %s %v", got, err)
		}
		if got, err := c.Peer(ctx); err != nil || string(got) != `{"name":"a"}` {
			t.Errorf("Peer: %s %v", got, err)
		}
		for _, err := range []error{c.Transfer(ctx, ""), c.Transfer(ctx, "b"), c.Remove(ctx, "c")} {
			if err != nil {
				t.Error(err)
			}
		}
		for _, call := range []string{"PINGD TRANSFER", "PINGD TRANSFER b", "PINGD REMOVE c"} {
			if !f.received(strings.Fields(call)...) {
				t.Errorf("%s was not sent", call)
			}
		}
		f.setHandler(func([]string) string { return "+not JSON\r\n" })
		if _, err := c.Status(ctx); !errors.Is(err, errNotJSON) {
			t.Errorf("Status: %v", err)
		}
	})
}

// Peers returns the replies of the nodes that respond, and fails only if no node responds.
func TestPeers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := startPingdFake(t, func() []Member { return nil })
		got, err := Peers(timeoutContext(t, 5*time.Second), forTier(t, Config{Addrs: []string{testkit.Addr(t), a.addr}}))
		if err != nil || len(got) != 1 || string(got[0]) != `{"name":"a"}` {
			t.Errorf("%s %v", got, err)
		}
		if _, err := Peers(timeoutContext(t, 5*time.Second), forTier(t, Config{Addrs: []string{testkit.Addr(t)}})); err == nil {
			t.Error("no error without a listener")
		}
		if _, err := Peers(timeoutContext(t, 5*time.Second), Config{}); err == nil {
			t.Error("no error without an address")
		}
	})
}

// A host name is resolved to all its addresses.
func TestNamesAreResolved(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		startSimRedis(t, "10.0.0.2", "")
		lookup := lookupStore("10.0.0.1", "10.0.0.2")
		c := connectWith(t, Config{Addrs: []string{"store.test:6379"}, LookupHost: lookup})
		mustDo(t, c, "SET", "k", "v")
		c.mu.Lock()
		seeds := slices.Clone(c.seeds)
		c.mu.Unlock()
		if want := []string{"10.0.0.1:6379", "10.0.0.2:6379"}; !slices.Equal(seeds, want) {
			t.Errorf("seeds %v, want %v", seeds, want)
		}
		// The error names a host that does not exist.
		c = connectWith(t, Config{Addrs: []string{"no-such-host.invalid:1"}, LookupHost: lookup})
		_, err := c.Do(timeoutContext(t, 300*time.Millisecond), "GET", "k")
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "no-such-host.invalid") {
			t.Errorf("unknown host: %v", err)
		}
	})
}
