package cluster

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

var nan = float32(math.NaN())

// Each case changes a healthy cluster (nodes h1 to h3, stores s1 to s3, and proxy p1 with backends
// c1 and c2), adds the responses of the last minute, and gives the verdict's word, its headline and
// a part of its explanation.
func TestVerdict(t *testing.T) {
	// minuteOf returns a minute with the given numbers of requests and errors in each second.
	minuteOf := func(requests, errors float32) Responses {
		return Responses{From: t0, Requests: slices.Repeat([]float32{requests}, 60), Errors: slices.Repeat([]float32{errors}, 60)}
	}
	allBackendsDown := func(s *State) {
		for i := range s.Proxies[0].Backends {
			b := &s.Proxies[0].Backends[i]
			b.State, b.Check, b.LastChange = "DOWN", "L4CON connection refused", t0.Add(time.Duration(i)*time.Minute)
		}
	}
	refuses := func(s *State) {
		s.Stores[0].Refuses = "MISCONF writes that may grow the data are refused: the disk of node s1 has 9 MiB free; make room there"
	}
	for _, tc := range []struct {
		name      string
		change    func(*State)
		responses Responses
		word      Word
		headline  string
		why       string
	}{
		{"nothing", func(*State) {}, Responses{}, OK, "Healthy", "leader s1, term 3, 3 stores, 2 backends"},
		{"traffic", func(*State) {}, minuteOf(500, 0), OK, "Healthy", ""},
		{"no state", func(s *State) { *s = State{} }, Responses{}, Unknown, "No data yet", ""},
		{"no leader", func(s *State) { s.Leader = "" }, Responses{}, Down, "Writes are unavailable", "no leader: 3 of 3 stores are responding"},
		{"no leader, and requests fail", func(s *State) { s.Leader = "" }, minuteOf(5, 5), Down, "Requests are failing", "no leader"},
		{"a disk is full", refuses, Responses{}, Down, "Writes are refused", "the disk of node s1 has 9 MiB free; make room there"},
		{"a disk is full, and requests fail", refuses, minuteOf(5, 5), Down, "Requests are failing", "the disk of node s1"},
		{"a store is lost", func(s *State) { s.Quorum, s.Stores[0].Alive = 2, false }, Responses{}, Degraded, "s1 is down, visits go on", "writes stop if one more store fails; start pingd there"},
		{"one of five stores is lost", func(s *State) {
			s.Quorum = 3
			s.Stores = append(s.Stores, Store{Name: "s4", Alive: true, Voter: true}, Store{Name: "s5"})
		}, Responses{}, Degraded, "s5 is down, visits go on", "one more store may fail"},
		{"a node is lost", func(s *State) { s.Nodes[1].Alive = false }, Responses{}, Degraded, "h2 is down, visits go on", "start pingd there"},
		{"a node without proxies is lost", func(s *State) { s.Nodes[1].Alive, s.Proxies = false, nil }, Responses{}, Degraded, "h2 is down, writes continue", ""},
		{"one node", func(s *State) { s.Nodes, s.Stores, s.Proxies, s.Leader = s.Nodes[:1], nil, nil, "" }, Responses{}, OK, "Healthy", "1 node"},
		{"the only proxy is lost", func(s *State) { s.Proxies[0].Alive = false }, Responses{}, Down, "The service is unreachable", "no proxy is responding: p1"},
		{"the only proxy was lost an hour ago", func(s *State) {
			s.Proxies, s.Nodes[2].Roles, s.Nodes[2].Alive = nil, []string{"proxy"}, false
		}, Responses{}, Down, "The service is unreachable", "no proxy is responding: h3"},
		{"one of two proxies is lost", func(s *State) {
			s.Nodes[2].Roles, s.Nodes[2].Alive = []string{"proxy"}, false
		}, Responses{}, Degraded, "h3 is down, visits go on", ""},
		{"many nodes are lost", func(s *State) {
			for i := range 7 {
				s.Nodes = append(s.Nodes, Node{Name: string(rune('t' + i))})
			}
		}, Responses{}, Degraded, "t, u, v, w and 3 more are down, visits go on", ""},
		{"a backend is lost", func(s *State) { s.Proxies[0].Backends[0].State = "DOWN" }, Responses{}, Degraded, "c1 is down, visits go on", "1 of 2 backends are up"},
		{"all backends are lost", allBackendsDown, Responses{}, Down, "Requests are failing", "no backend is up: c1 and c2 (refuses connections)"},
		{"no backends", func(s *State) { s.Proxies[0].Backends = nil }, Responses{}, Down, "Requests are failing", "respond with 503"},
		{"no backends yet", func(s *State) {
			s.Proxies[0].Backends = nil
			s.Nodes[2].Roles, s.Nodes[2].Started = []string{"proxy"}, s.Time.Add(-time.Second)
		}, Responses{}, Unknown, "Starting", ""},
		{"no backends for a minute", func(s *State) {
			s.Proxies[0].Backends = nil
			s.Nodes[2].Roles, s.Nodes[2].Started = []string{"proxy"}, s.Time.Add(-time.Minute)
		}, Responses{}, Down, "Requests are failing", "respond with 503"},
		{"4 % of the responses are errors", func(*State) {}, minuteOf(50, 2), Degraded, "Some requests are failing", "120 of the last 3000 responses were errors (4.0 %)"},
		{"most responses are errors", func(*State) {}, minuteOf(50, 30), Down, "Most requests are failing", "60 %"},
		{"every response is an error", func(*State) {}, Responses{From: t0, Requests: minuteOf(5, 0).Requests, Errors: minuteOf(5, 5).Errors, Worst: "c1", Share: 1}, Down, "Requests are failing", "(100 %), all from c1"},
		{"a backend is lost, and some requests fail", func(s *State) { s.Proxies[0].Backends[0].State = "DOWN" }, minuteOf(50, 2), Degraded, "Some requests are failing", ""},
	} {
		s := healthy(0)
		tc.change(&s)
		if v := VerdictOf(s, tc.responses); v.Word != tc.word || v.Headline != tc.headline || !strings.Contains(v.Why, tc.why) {
			t.Errorf("%s: %+v, want %s, %s (%s)", tc.name, v, tc.word, tc.headline, tc.why)
		}
	}
	s := healthy(0)
	allBackendsDown(&s)
	if v := VerdictOf(s, Responses{}); !v.Since.Equal(t0.Add(time.Minute)) {
		t.Errorf("down since %v, want the time when the last backend went down", v.Since)
	}
}

// TestResponsesVerdict checks when errors start and stop affecting the verdict. Each character is a
// second: "." has no requests, "o" has ten successful requests, "x" has ten failed requests, "s"
// has one failed request, and "?" is unknown.
func TestResponsesVerdict(t *testing.T) {
	for seconds, want := range map[string]string{
		"":                                      "",
		"oooooooooooooooooooooooooooooo":        "",
		"oooooooooooooooosooooooooooooo":        "", // one bad link at night
		"oooooooooooooooooooooooooooox?":        "Requests are failing",
		"ooooooooooooooooooooooxxxxxxxx":        "Requests are failing",
		"....s.....s....s......s...s...s":       "Requests are failing", // a quiet site, all fail
		"oooooooooooosoooooosooooooosoo":        "Some requests are failing",
		"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxo":        "",                     // recovered: these ten would have failed
		"xxxxxxxxxxoooooooooooooooosooo":        "",                     // recovered, with one broken link since
		"xxxxxxxxxxxxxxxxxxxxxxxxxxx...":        "Requests are failing", // no sign of recovery
		"osososososososososososooo":             "Some requests are failing",
		"ososososososososososososooooooooooooo": "",
	} {
		a := Responses{From: t0}
		for _, c := range seconds {
			n := map[rune][2]float32{'.': {}, 'o': {10, 0}, 'x': {10, 10}, 's': {1, 1}, '?': {nan, nan}}[c]
			a.Requests, a.Errors = append(a.Requests, n[0]), append(a.Errors, n[1])
		}
		if v := a.verdict(); v.Headline != want {
			t.Errorf("%s: %+v, want %q", seconds, v, want)
		}
	}
}

func TestDescribeCheck(t *testing.T) {
	for check, want := range map[string]string{
		"L4CON connection refused": "refuses connections", "L4CON": "refuses connections", "L4CON name not found": "cannot be reached: name not found",
		"L7STS 500": "responds 500", "L7OK/200": "responds 200", "L4TOUT": "connect timeout", "": "", "new in a later version": "new in a later version",
	} {
		if got := DescribeCheck(check); got != want {
			t.Errorf("%q: %q, want %q", check, got, want)
		}
	}
}
