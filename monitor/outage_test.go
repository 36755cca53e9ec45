package monitor

import (
	"strings"
	"testing"
	"time"

	"pingd/monitor/cluster"
)

// After a start, a monitor reports an outage of the whole cluster only if every live node started
// well after the monitor's own history ended.
func TestTotalOutage(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	// node returns a live node that started the given number of seconds after this monitor.
	node := func(name string, started int) cluster.Node {
		return cluster.Node{Name: name, Alive: true, Started: start.Add(time.Duration(started) * time.Second)}
	}
	for name, tc := range map[string]struct {
		before int // the history ends this many seconds before this monitor starts; 0: it is empty
		nodes  []cluster.Node
		want   time.Duration // the length of the outage; 0: none is reported
	}{
		"all were down":      {before: 300, nodes: []cluster.Node{node("h1", 0), node("h2", -20), {Name: "h3"}}, want: 280 * time.Second},
		"one kept running":   {before: 300, nodes: []cluster.Node{node("h1", 0), node("h2", -900)}},
		"a quick restart":    {before: 60, nodes: []cluster.Node{node("h1", 0)}},
		"no earlier history": {before: 0, nodes: []cluster.Node{node("h1", 0)}},
	} {
		o := outageDetector{historyEnd: start.Add(-time.Duration(tc.before) * time.Second)}
		if tc.before == 0 {
			o.historyEnd = time.Time{}
		}
		c := &cluster.State{Nodes: tc.nodes}
		if _, _, ok := o.detect(c, start); ok {
			t.Errorf("%s: reported before all nodes are known", name)
		}
		from, to, ok := o.detect(c, start.Add(outageSettle))
		if ok != (tc.want > 0) || (ok && to.Sub(from) != tc.want) {
			t.Errorf("%s: %v to %v, %v", name, from, to, ok)
		}
		if _, _, again := o.detect(c, start.Add(time.Minute)); again {
			t.Errorf("%s: reported twice", name)
		}
	}
	m, _ := newSampledMonitor(t, Config{Name: "h1"}, 2 /* seconds */)
	m.reportOutage(start.Add(-time.Hour), start, start)
	if e := m.state.Events.Newest(1); len(e) != 1 || !strings.HasPrefix(e[0].Text, "the whole cluster was down for about 1 h 0 m, until ") || e[0].Severity != cluster.Bad {
		t.Errorf("the event for an outage is %+v", e)
	}
}
