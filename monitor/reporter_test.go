package monitor

import (
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/notify"
)

// TestOneCauseOneMessage simulates outages with the built-in rules. Each outage must cause one
// message with a next step, and one message when it is resolved.
func TestOneCauseOneMessage(t *testing.T) {
	proc, sys := fakeHost(t, "0.5 0 0 1/1 1" /* loadavg */)
	for _, tc := range []struct {
		name   string
		begin  func(r runningMonitor)
		worsen func(r runningMonitor) // 20 seconds later; nil: nothing
		end    func(r runningMonitor)
		after  time.Duration // no further message comes in this time
		want   []string      // parts of each message
	}{
		{
			name:  "the leader dies",
			begin: func(r runningMonitor) { r.cluster.SetDead("h2", true); r.cluster.SetLeader("h3") },
			end:   func(r runningMonitor) { r.cluster.SetDead("h2", false) },
			after: 11 * time.Minute,
			want:  []string{"h1 WARNING: h2 is down, visits go on", "h1 CLEARED: h2 is back after 1 m"},
		},
		{
			name:   "one after the other",
			begin:  func(r runningMonitor) { r.cluster.SetDead("h2", true); r.cluster.SetLeader("h3") },
			worsen: func(r runningMonitor) { r.cluster.SetDead("h1", true) },
			end:    func(r runningMonitor) { r.cluster.SetDead("h1", false); r.cluster.SetDead("h2", false) },
			after:  time.Minute,
			want:   []string{"WARNING: h2 is down, visits go on", "CRITICAL: The service is unreachable: h1 and h2 are not responding", "CLEARED: h1 and h2 are back"},
		},
	} {
		testkit.Simulate(t, func(t *testing.T) {
			old := demo.New(time.Now().Add(-time.Hour)) // its own failures are over
			r := startMonitor(t, proc, sys, func(c *Config) { c.Rules, c.Cluster = alert.Defaults(), old.State })
			r.cluster = old
			r.cluster.SetLeader("h2")
			advance(30 * time.Second)
			if got := r.channel.take(); got != "" {
				t.Errorf("%s: messages before the outage: %s", tc.name, got)
			}
			tc.begin(r)
			if tc.worsen != nil {
				advance(20 * time.Second)
				tc.worsen(r)
			}
			advance(time.Minute)
			tc.end(r)
			advance(tc.after)
			var got []string
			if all := r.channel.take(); all != "" {
				got = strings.Split(all, "; ")
			}
			if len(got) != len(tc.want) {
				t.Fatalf("%s: %d messages: %q", tc.name, len(got), got)
			}
			for i := range got {
				if !strings.Contains(got[i], tc.want[i]) {
					t.Errorf("%s: message %q, want %q", tc.name, got[i], tc.want[i])
				}
			}
		})
	}
}

// A machine that is merely busy, such as a build server, causes no notification.
func TestBusyMachine(t *testing.T) {
	proc, sys := fakeHost(t, "80 80 80 99/1000 1" /* loadavg */)
	testkit.Simulate(t, func(t *testing.T) {
		r := startMonitor(t, proc, sys, func(c *Config) { c.Rules, c.Cluster = alert.Defaults(), nil })
		advance(time.Minute)
		if body := get(t, r.Monitor, "/api/v1/alerts"); !strings.Contains(body, `"rule":"load_average_15"`) {
			t.Errorf("no alert on the page: %.300s", body)
		}
		if got := r.channel.take(); got != "" {
			t.Errorf("sent %q", got)
		}
	})
}

// TestReporter checks which changes of problems are reported. Each step passes the current problems
// to the same reporter, and lists the notices that must result. A notice is "joined" if it only
// adds an alert to a problem that is already known.
func TestReporter(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	c := &cluster.State{}
	// problem returns a problem with one alert for each rule. The second argument says whether it
	// is silenced.
	problem := func(severity alert.Severity, silenced bool, rules ...string) cluster.Problem {
		p := cluster.Problem{ID: "x", Severity: severity, Since: now.Unix(), Title: "full", Node: "h1", Silenced: silenced}
		for _, rule := range rules {
			a := cluster.Alert{Alert: alert.Alert{Rule: rule, Severity: severity}, Node: "h1"}
			p.Alerts, p.Keys = append(p.Alerts, a), append(p.Keys, a.Key())
		}
		return p
	}
	r := &reporter{}
	for i, step := range []struct {
		what     string
		problems []cluster.Problem
		want     string
	}{
		{"restored at startup", []cluster.Problem{problem(alert.Warn, false, "a")}, ""},
		{"resolved", nil, "CLEARED: resolved after 0 s: full"},
		{"new", []cluster.Problem{problem(alert.Warn, false, "a")}, "WARNING: full"},
		{"the same", []cluster.Problem{problem(alert.Warn, false, "a")}, ""},
		{"another alert with the same cause", []cluster.Problem{problem(alert.Warn, false, "a", "b")}, "joined WARNING: full"},
		{"worse", []cluster.Problem{problem(alert.Crit, false, "a", "b")}, "CRITICAL: full"},
		{"better", []cluster.Problem{problem(alert.Warn, false, "a")}, ""},
		{"silenced", []cluster.Problem{problem(alert.Crit, true, "a")}, ""},
		{"no longer silenced", []cluster.Problem{problem(alert.Crit, false, "a")}, "CRITICAL: full"},
		{"silenced again", []cluster.Problem{problem(alert.Crit, true, "a")}, ""},
		{"resolved while silenced", nil, ""},
	} {
		var got []string
		for _, n := range r.update(c, step.problems, true /* responsible */, now) {
			line := notify.Line(&n)
			if n.Joined {
				line = "joined " + line
			}
			got = append(got, line)
		}
		if strings.Join(got, "; ") != step.want {
			t.Errorf("%d, %s: %q, want %q", i, step.what, got, step.want)
		}
	}
	if len(r.problems) != 0 {
		t.Errorf("resolved problems are still tracked: %+v", r.problems)
	}
}

// The monitor whose name sorts first sends the cluster's notifications. If that monitor's own node
// was lost, the monitor that reported the loss also reports the return.
func TestReturnOfTheFirstMonitor(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	lost := cluster.Alert{Alert: alert.Alert{Rule: "node_dead", Severity: alert.Warn, Cluster: true}, Node: "h2"}
	problem := cluster.Problem{
		ID: "nodes", Severity: alert.Warn, Since: now.Unix(), Title: "h1 is not responding", Lost: []string{"h1"}, Alerts: []cluster.Alert{lost}, Keys: []string{lost.Key()},
	}
	c := &cluster.State{Nodes: []cluster.Node{{Name: "h1", Alive: true}}}
	for _, late := range []time.Duration{0, 2 * takeoverWindow} {
		r := &reporter{initialized: true}
		if got := r.update(c, []cluster.Problem{problem}, true /* responsible */, now); len(got) != 1 {
			t.Fatalf("the loss has %d messages", len(got))
		}
		if got := r.update(c, []cluster.Problem{problem}, false /* responsible */, now); len(got) != 0 {
			t.Errorf("sent %v after another monitor took over", got)
		}
		got := r.update(c, nil, false /* responsible */, now.Add(late+time.Second))
		reportedReturn := len(got) == 1 && strings.Contains(got[0].Title, "h1 is back")
		if (late == 0 && !reportedReturn) || (late > 0 && len(got) != 0) {
			t.Errorf("%v later: %+v", late, got)
		}
	}
}
