package cluster

import (
	"reflect"
	"testing"
	"time"

	"pingd/monitor/alert"
)

// A problem is recorded as resolved, with its worst title, once it has been absent for ten seconds.
// Quiet problems and problems that merge into another problem are not recorded. Each step gives the
// unix second, the present problems, and whether Update must report a change.
func TestPastProblems(t *testing.T) {
	problem := func(id, title string, severity alert.Severity, keys ...string) Problem {
		return Problem{ID: id, Title: title, Severity: severity, Since: 100, Keys: keys}
	}
	backend := problem("servers", "server c1 is down", alert.Warn, "h1/backend_down/c1")
	disk := problem("space/h2", "disk of h2 is full", alert.Warn, "h2/space/")
	worse := problem("space/h2", "disk of h2 is very full", alert.Crit, "h2/space/")
	lost := problem("nodes", "h3 is not responding", alert.Warn, "h1/node_dead/", "h1/backend_down/c1")
	quiet := problem("cpu", "busy", alert.Warn, "h1/cpu/")
	quiet.Quiet = true
	var l PastLog
	for _, step := range []struct {
		now      int64
		problems []Problem
		changed  bool
	}{
		{100, []Problem{backend, disk, quiet}, true},
		{101, []Problem{lost, worse}, true}, // the backend is down because its node is down
		{102, []Problem{lost}, false},
		{105, []Problem{lost, disk}, false}, // h2 did not respond in time
		{112, []Problem{lost, disk}, true},  // the backend's separate problem is gone
		{115, nil, false},
		{124, nil, false},
		{125, nil, true},
		{126, nil, false},
	} {
		if got := l.Update(step.problems, step.now); got != step.changed {
			t.Errorf("at %d: changed %v", step.now, got)
		}
	}
	want := []PastProblem{
		{Title: "disk of h2 is very full", Severity: alert.Crit, Since: 100, Until: 115},
		{Title: "h3 is not responding", Severity: alert.Warn, Since: 100, Until: 115},
	}
	if got := l.Newest(9); !reflect.DeepEqual(got, want) && !reflect.DeepEqual(got, []PastProblem{want[1], want[0]}) {
		t.Errorf("%+v", got)
	}
	l.Update([]Problem{disk}, 200)
	var restored PastLog
	if err := restored.Restore(l.Save()); err != nil || restored.OpenCount() != 1 || len(restored.Newest(9)) != 2 {
		t.Errorf("restored: %d open, %+v, %v", restored.OpenCount(), restored.Newest(9), err)
	}
	restored.Update(nil, 300)
	restored.Update(nil, 150)
	restored.Update(nil, 160)
	if restored.OpenCount() != 0 || restored.Newest(1)[0].Until != 150 {
		t.Errorf("after the clock was set back: %+v", restored.Newest(1))
	}
	for range 2 * maxPast {
		restored.Add(PastProblem{Since: 7, Until: 5})
	}
	if all := restored.Newest(5 * maxPast); len(all) != maxPast || all[0].Duration() != 0 {
		t.Errorf("%d problems, the last %+v", len(all), all[0])
	}
	if err := restored.Restore([]byte("{")); err == nil {
		t.Error("no error for invalid JSON")
	}
}

// A monitor that started after the loss of a node has never seen it.
func TestProblemOfUnseenNode(t *testing.T) {
	s := healthy(0)
	s.Stores[0].Alive, s.Stores[0].LastSeen = false, time.Time{}
	lost := Alert{Node: "h1", Alert: alert.Alert{Rule: "node_dead", Cluster: true, Since: 1000}}
	if got := Problems(&s, []Alert{lost}, Verdict{}); len(got) != 1 || got[0].Since != 1000 {
		t.Errorf("%+v, want one problem since 1000", got)
	}
}

// If a node is lost again while the alert for its first loss is still raised, the problem dates
// from the second loss.
func TestProblemOfNodeLostAgain(t *testing.T) {
	s := healthy(0)
	s.Stores[0].Alive, s.Stores[0].LastSeen = false, t0
	if len(s.Nodes) > 0 {
		s.Nodes[0].Alive, s.Nodes[0].LastSeen = false, t0
	}
	lost := Alert{Node: "h1", Alert: alert.Alert{Rule: "node_dead", Cluster: true, Since: t0.Unix() - 3000}}
	if got := Problems(&s, []Alert{lost}, Verdict{}); len(got) != 1 || got[0].Since != t0.Unix() {
		t.Errorf("%+v, want one problem since %d", got, t0.Unix())
	}
}
