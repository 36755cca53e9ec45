package cluster

import (
	"strings"
	"testing"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/series"
)

const (
	diskRefusal   = "MISCONF writes that may grow the data are refused: the disk of node s1 has 9 MiB free"
	memoryRefusal = "OOM writes that may grow the data are refused: memory is full on node s1"
)

// ledBy returns the state of the named stores at the given second. The leader refuses writes with
// the error refuses, or accepts them if it is empty.
func ledBy(second int, leader, refuses string, names ...string) State {
	s := State{Time: t0.Add(time.Duration(second) * time.Second), Leader: leader}
	for _, name := range names {
		st := Store{Name: name, State: "follower", Alive: true, Voter: true}
		if name == leader {
			st.State, st.Refuses = "leader", refuses
		}
		s.Stores = append(s.Stores, st)
	}
	return s
}

// Only the leader reports that it refuses writes, but the series store.NAME.refuses must stay at 1
// when that report disappears with the leader. Otherwise the alert would be cleared for lack of
// data.
func TestRefusalLastsUntilALeaderAcceptsWrites(t *testing.T) {
	state := Merge(State{}, ledBy(0, "s1", "", "s1", "s2"), t0)
	for _, step := range []struct {
		name string
		next State
		want map[string]float64
	}{
		{"the leader refuses", ledBy(1, "s1", diskRefusal, "s1", "s2"), map[string]float64{"store.s1.refuses": 1}},
		{"no leader", ledBy(2, "", "", "s1", "s2"), map[string]float64{"store.s1.refuses": 1}},
		{"no store responds", ledBy(3, "", ""), map[string]float64{"store.s1.refuses": 1}},
		{"the leader does not respond", ledBy(4, "s1", "", "s2"), map[string]float64{"store.s1.refuses": 1}},
		{"the next leader refuses", ledBy(5, "s2", diskRefusal, "s1", "s2"), map[string]float64{"store.s1.refuses": 1, "store.s2.refuses": 1}},
		{"it accepts writes", ledBy(6, "s2", "", "s1", "s2"), map[string]float64{"store.s1.refuses": 0, "store.s2.refuses": 0}},
	} {
		old := state
		state = Merge(old, step.next, step.next.Time)
		t.Run(step.name, func(t *testing.T) {
			expect(t, recorded(t, func(r *series.Recorder) { Record(r, &old, &state) }), step.want)
		})
	}
}

func TestFullDisksAreNamedAsTheCauseOfNoLeader(t *testing.T) {
	state := ledBy(0, "", "", "s1", "s2")
	state.Stores[0].Refuses = diskRefusal
	if verdict := VerdictOf(state, Responses{}); !strings.HasSuffix(verdict.Why, "; the disk of node s1 has 9 MiB free") {
		t.Errorf("verdict: %+v", verdict)
	}
}

func TestFullMemoryIsNamedAsTheCause(t *testing.T) {
	state := Merge(State{}, ledBy(0, "s1", memoryRefusal, "s1", "s2"), t0)
	verdict := VerdictOf(state, Responses{})
	if verdict.Headline != "Writes are refused" || !strings.HasPrefix(verdict.Why, "memory is full") {
		t.Errorf("verdict: %+v", verdict)
	}
	var alerts []Alert
	for _, name := range []string{"s2", "s1"} { // s2 was the previous leader
		alerts = append(alerts, Alert{Alert: alert.Alert{Rule: "store_refuses_writes", Subject: name, Severity: alert.Crit, Cluster: true}})
	}
	problems := Problems(&state, alerts, verdict)
	if len(problems) != 1 || problems[0].Title != "store s1 refuses writes: its memory is full" || !strings.Contains(problems[0].Do, "--store-maxmemory") {
		t.Errorf("problems: %+v", problems)
	}
}
