package membership

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// parseHealth parses a list of members. In "1* 2 3! 4? 5~ 6l 7l!" they are the leader, a live
// voter, a dead voter, a silent voter, a lagging voter, a non-voter and a dead non-voter.
func parseHealth(text string) []memberHealth {
	var list []memberHealth
	for i, word := range strings.Fields(text) {
		m := memberHealth{Name: word[:1], Voter: !strings.Contains(word, "l"), Leader: strings.Contains(word, "*")}
		switch {
		case strings.Contains(word, "!"):
			m.Silent = time.Hour + time.Duration(i)
		case strings.Contains(word, "?"):
			m.Silent = time.Minute
		case strings.Contains(word, "~"):
			m.Lag = 5000
		}
		list = append(list, m)
	}
	return list
}

var testRules = removalRules{After: time.Hour, MinVoters: 3, MaxLag: 1000}

// Each case gives the members in the notation of parseHealth, the member to remove (or none), and
// the reason.
func TestChooseDead(t *testing.T) {
	for _, c := range []struct{ members, want, why string }{
		{"1* 2 3", "", "all are healthy"},
		{"1* 2 3!", "", "three must remain"},
		{"1* 2 3! 4", "3", "another voter has replaced it"},
		{"1* 2 3! 4l", "", "its replacement has no vote yet"},
		{"1* 2 3! 4?", "", "another voter does not respond"},
		{"1* 2 3! 4~", "", "another voter has not caught up"},
		{"1* 2 3 4! 5!", "5", "two of five: first the one that is silent for longer"},
		{"1* 2 3 4!", "4", "then the other"},
		{"1* 2 3 4 5 6! 7!", "7", ""},
		{"1* 2 3! 4! 5!", "", "the live voters would not be a majority"},
		{"1* 2! 3! 4l 5l", "", "non-voters do not count for a majority"},
		{"1* 2 3 4l!", "4", "a dead non-voter has no vote"},
		{"1* 2 3! 4l!", "4", "also while a dead voter must stay"},
		{"1* 2? 3 4l!", "", "not while a voter is silent"},
		{"1*", "", ""},
		{"", "", ""},
	} {
		got, ok := chooseDead(parseHealth(c.members), testRules)
		if got != c.want || ok != (c.want != "") {
			t.Errorf("%s: %q, want %q: %s", c.members, got, c.want, c.why)
		}
	}
	if got, ok := chooseDead(parseHealth("1* 2 3! 4"), removalRules{MinVoters: 3}); ok {
		t.Errorf("removal is disabled, but %s was chosen", got)
	}
}

// From any state of a cluster, repeated removals terminate, keep the leader, and leave a cluster
// that can commit.
func TestRemovalsKeepMajority(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var members []memberHealth
		for i := range rapid.IntRange(1, 9).Draw(t, "members") {
			members = append(members, memberHealth{
				Name: fmt.Sprint(i), Leader: i == 0, Voter: i == 0 || rapid.Bool().Draw(t, "voter"),
				Silent: rapid.SampledFrom([]time.Duration{0, 0, 0, time.Minute, 2 * time.Hour}).Draw(t, "silent"),
				Lag:    rapid.SampledFrom([]uint64{0, 0, 0, 5000}).Draw(t, "behind"),
			})
		}
		members[0].Silent = 0
		for range len(members) + 1 {
			name, ok := chooseDead(members, testRules)
			if !ok {
				return
			}
			var rest []memberHealth
			voters, alive, wasVoter := 0, 0, false
			for _, m := range members {
				if m.Name == name {
					if m.Leader || m.Silent <= testRules.After {
						t.Fatalf("removes %+v", m)
					}
					wasVoter = m.Voter
					continue
				}
				rest = append(rest, m)
				if m.Voter {
					voters++
					if m.Silent == 0 {
						alive++
					}
				}
			}
			if wasVoter && (voters < testRules.MinVoters || alive < voters/2+1) {
				t.Fatalf("removing %s of %+v leaves %d voters, %d alive", name, members, voters, alive)
			}
			members = rest
		}
		t.Fatal("removals do not end")
	})
}

// A cluster that stays at two members is warned once, and again only after it has had another size.
// Each step comes after the grace period has passed.
func TestTwoNodeWarningIsLoggedOnce(t *testing.T) {
	var w twoNodeWarning
	warnings, now := 0, time.Now()
	for _, step := range []struct {
		two  bool // the cluster has two members
		want int  // warnings so far
	}{{true, 0}, {false, 0}, {true, 0}, {true, 1}, {true, 1}, {false, 1}, {true, 1}, {true, 2}} {
		if w.due(step.two, now) {
			warnings++
		}
		if warnings != step.want {
			t.Fatalf("warned %d times, want %d", warnings, step.want)
		}
		now = now.Add(2 * twoNodeGrace)
	}
}
