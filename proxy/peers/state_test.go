package peers

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/ratelimit"
	"pingd/proxy/upstream"
)

// Each state below comes from another proxy. A proxy votes only on the services that it lists:
// Others counts these proxies, and Down counts those among them that found the backend down.
func TestCountVotes(t *testing.T) {
	tally := countVotes([]proxyState{
		{Services: []string{"a", "b"}, Down: map[string][]string{"a": {"x"}, "b": {"x", "y"}}},
		{Services: []string{"a"}, Down: map[string][]string{"a": {"x"}, "b": {"z"}}}, // no vote about b
		{Services: []string{"a"}},
		{Down: map[string][]string{"a": {"x"}}}, // stopped
	})
	for _, c := range []struct {
		service, server string
		want            health.Votes
	}{
		{"a", "x", health.Votes{Others: 3, Down: 2}},
		{"a", "y", health.Votes{Others: 3}},
		{"b", "x", health.Votes{Others: 1, Down: 1}},
		{"b", "z", health.Votes{Others: 1}},
		{"c", "x", health.Votes{}},
	} {
		if got := tally.Votes(c.service, c.server); got != c.want {
			t.Errorf("%s of %s: %+v, want %+v", c.server, c.service, got, c.want)
		}
	}
}

// A published state lists at most maxDown backends.
func TestStateIsBounded(t *testing.T) {
	s := proxyState{Services: []string{"a", "b"}, Down: map[string][]string{}}
	for i := range 900 {
		s.Down["a"] = append(s.Down["a"], fmt.Sprint(i))
		s.Down["b"] = append(s.Down["b"], fmt.Sprint(i))
	}
	got, err := parseState(s.Encode())
	if n := len(got.Down["a"]) + len(got.Down["b"]); err != nil || n != maxDown {
		t.Errorf("%d backends, %v", n, err)
	}
	if _, err := parseState("{"); err == nil {
		t.Error("an incomplete state is accepted")
	}
}

// TestPeerTable checks which proxies have a vote, and for how long.
func TestPeerTable(t *testing.T) {
	table := peerTable{self: "me"}
	// text encodes the state of a proxy that checks the service "s". A new beat makes the state
	// count as renewed.
	text := func(beat int64, down ...string) string {
		return proxyState{Services: []string{"s"}, Down: map[string][]string{"s": down}, Beat: beat}.Encode()
	}
	voters := func(now time.Duration) int { return countVotes(table.liveStates(now)).voters["s"] }
	// update takes the states in the store and the time. Only its first call returns the state that
	// this proxy published before its restart. Neither that state nor an invalid one is a voter.
	own := table.update(map[string]string{"me": text(7, "x"), "old": text(1), "junk": "{"}, time.Hour)
	if len(own.Down["s"]) != 1 || voters(time.Hour) != 1 {
		t.Errorf("own %+v, %d voters", own, voters(time.Hour))
	}
	if n := voters(time.Hour + voteTTL + 1); n != 0 {
		t.Error("a proxy that has stopped publishing still votes")
	}
	if own := table.update(map[string]string{"me": text(8, "y"), "old": text(2)}, 2*time.Hour); own.Down != nil || voters(2*time.Hour) != 1 {
		t.Errorf("wrong state from before the restart: %+v, %d voters", own, voters(2*time.Hour))
	}
	table.update(map[string]string{"old": text(2)}, 3*time.Hour) // nothing new
	if voters(3*time.Hour) != 0 {
		t.Error("an unchanged state renews a vote")
	}
	table.update(map[string]string{}, 3*time.Hour)
	if len(table.peers) != 0 {
		t.Error("removed proxies are remembered")
	}
}

// The service and backend can be recovered from the key of an override, although both may contain
// slashes.
func TestServerKeyRoundTrip(t *testing.T) {
	for _, c := range [][2]string{{"app/servers", "app1"}, {"default", "127.0.0.1:80"}, {"shop.example.org/", "10.0.0.1:80"}, {"s", "a/b"}} {
		rest := strings.TrimPrefix(serverKey(c[0], c[1]), serversPrefix)
		service, server, ok := splitServerKey(rest)
		if !ok || service != c[0] || server != c[1] {
			t.Errorf("%v became %q: %q, %q", c, rest, service, server)
		}
	}
	if _, _, ok := splitServerKey("nothing"); ok {
		t.Error("a key without a service is accepted")
	}
}

// Overrides survive their encoding, and an invalid key does not affect the valid keys.
func TestOverrides(t *testing.T) {
	for _, o := range []upstream.Override{{Drain: true}, {Weighted: true}, {Weighted: true, Weight: 7, Drain: true}, {}} {
		if got, err := parseOverride(encodeOverride(o)); err != nil || got != o {
			t.Errorf("%+v became %+v, %v", o, got, err)
		}
	}
	got, errs := parseOverrides(map[string]string{"app/a": `{"drain":true}`, "app/b": `{"weight":3}`, "app/c": `{"weight":257}`, "app/d": "x", "e": `{}`})
	want := map[string]map[string]upstream.Override{"app": {"a": {Drain: true}, "b": {Weighted: true, Weight: 3}}}
	if !reflect.DeepEqual(got, want) || len(errs) != 3 {
		t.Errorf("%+v, errors %v", got, errs)
	}
	for key, err := range errs {
		if !strings.HasPrefix(key, serversPrefix) || !errors.Is(err, errInvalidOverride) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// A report of busy clients survives its encoding, also with extreme numbers.
func TestUsageRoundTrip(t *testing.T) {
	uses := []ratelimit.Usage{{Client: 1<<63 + 5, Count: 1<<32 - 1}, {Client: 0, Count: 1}}
	number, got, err := parseUsage(encodeUsage(-42, uses))
	if err != nil || number != -42 || !reflect.DeepEqual(got, uses) {
		t.Errorf("%d %v %v", number, got, err)
	}
	if _, got, err := parseUsage(encodeUsage(0, nil)); err != nil || got != nil {
		t.Error(got, err)
	}
}

// Arbitrary text in the store never yields an oversized report or an invalid weight.
func FuzzParse(f *testing.F) {
	f.Add(encodeUsage(5, []ratelimit.Usage{{Client: 9, Count: 3}}))
	f.Add(proxyState{Services: []string{"a"}, Down: map[string][]string{"a": {"b"}}}.Encode())
	f.Add(encodeOverride(upstream.Override{Weighted: true, Weight: 3}))
	f.Fuzz(func(t *testing.T, text string) {
		if _, uses, err := parseUsage(text); err == nil && len(uses) > ratelimit.MaxReported {
			t.Fatal("an unbounded report is accepted")
		}
		if s, err := parseState(text); err == nil {
			countVotes([]proxyState{s})
		}
		if o, err := parseOverride(text); err == nil && (o.Weight < 0 || o.Weight > 256) {
			t.Fatalf("%+v", o)
		}
	})
}
