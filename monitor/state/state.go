package state

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/host"
)

// State is the current state of a monitor. Create it with New. It is safe for concurrent use.
type State struct {
	Name, Version string
	History       *history.History
	Events        cluster.Log     // the timeline
	Past          cluster.PastLog // the problems that have been resolved
	// HasCluster is true if a cluster is watched, and not only this host.
	HasCluster bool
	// Actions lists the actions that the page may offer. Set it before serving.
	Actions Actions

	mu       sync.RWMutex
	cluster  cluster.State
	previous cluster.State // the state before cluster
	slow     Slow
	machine  Machine
	alerts   []alert.Alert // raised by this monitor
	silences []alert.Silence
	status   func() any
}

// Actions are what authorized users may do from the page.
type Actions struct {
	Silence bool `json:"silence"`
	Note    bool `json:"note"`
	Drain   bool `json:"drain"`
	Weight  bool `json:"weight"`
}

// Slow holds the data that is read every few seconds. Its slices must not be modified.
type Slow struct {
	Processes  []host.Process `json:"processes"`
	Count      int            `json:"process_count"`
	Containers []Container    `json:"containers"`
	Warnings   []string       `json:"warnings"`
}

// Machine holds the data that is read every 30 seconds. Its slices must not be modified.
type Machine struct {
	Inventory    host.Inventory     `json:"inventory"`
	Spaces       []host.Space       `json:"spaces"`
	Temperatures []host.Temperature `json:"temperatures"`
	Interfaces   []host.Interface   `json:"interfaces"`
}

// Container describes a container. Its metrics are in the series container.<id>.*.
type Container struct {
	ID       string   `json:"id"` // as in the names of series
	Path     string   `json:"path"`
	Name     string   `json:"name"`
	Image    string   `json:"image,omitempty"`
	Service  string   `json:"service,omitempty"` // the Docker Compose service
	Node     string   `json:"node,omitempty"`    // the pingd node that runs in it
	Roles    []string `json:"roles,omitempty"`
	Engine   string   `json:"engine,omitempty"`
	CPULimit float64  `json:"cpu_limit"` // cores; 0: no limit
	MemLimit uint64   `json:"memory_limit"`
	OOMKills uint64   `json:"oom_kills"`
}

// Details is the slowly changing part of the state.
type Details struct {
	Slow
	Machine
	Name    string  `json:"name"`
	Version string  `json:"version"`
	Actions Actions `json:"actions"`
	Monitor any     `json:"monitor"`
}

// New returns an empty state. status returns the monitor's own status for Details.
func New(name, version string, h *history.History, status func() any) *State {
	return &State{Name: name, Version: version, History: h, status: status}
}

// Cluster returns the newest state of the cluster. Its slices must not be modified.
func (st *State) Cluster() cluster.State {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return st.cluster
}

// ClusterStates returns the newest state of the cluster and the one before.
func (st *State) ClusterStates() (before, now cluster.State) {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return st.previous, st.cluster
}

// UpdateCluster stores a state that was requested at time now. It returns the numbered
// events between the previous state and this one.
func (st *State) UpdateCluster(next cluster.State, now time.Time) []cluster.Event {
	st.mu.Lock()
	old := st.cluster
	next = cluster.Merge(old, next, now)
	st.previous, st.cluster = old, next
	st.mu.Unlock()
	if events := cluster.Events(old, next); len(events) > 0 {
		return st.Events.Add(events)
	}
	return nil
}

// SetClusterError records why the last poll failed. The state stays as it was: a failed
// poll says nothing about the cluster.
func (st *State) SetClusterError(err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.cluster.Error = err.Error()
}

// SetSlow stores s and reports whether its warnings changed.
func (st *State) SetSlow(s Slow) (warningsChanged bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	warningsChanged = !slices.Equal(s.Warnings, st.slow.Warnings)
	st.slow = s
	return warningsChanged
}

// SetMachine stores m.
func (st *State) SetMachine(m Machine) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.machine = m
}

// Slow returns the value that SetSlow stored last.
func (st *State) Slow() Slow {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return st.slow
}

// Machine returns the value that SetMachine stored last.
func (st *State) Machine() Machine {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return st.machine
}

// Details returns the slowly changing part of the state.
func (st *State) Details() Details {
	var status any
	if st.status != nil {
		status = st.status()
	}
	st.mu.RLock()
	defer st.mu.RUnlock()
	return Details{Slow: st.slow, Machine: st.machine, Name: st.Name, Version: st.Version, Actions: st.Actions, Monitor: status}
}

// SetAlerts stores the alerts that this monitor has raised.
func (st *State) SetAlerts(all []alert.Alert) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.alerts = all
}

// SetSilences stores all silences.
func (st *State) SetSilences(all []alert.Silence) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.silences = all
}

// Silences returns the silences that have not expired at time now.
func (st *State) Silences(now time.Time) []alert.Silence {
	st.mu.RLock()
	defer st.mu.RUnlock()
	out := []alert.Silence{}
	for _, s := range st.silences {
		if now.Before(s.Until) {
			out = append(out, s)
		}
	}
	return out
}

// OwnAlerts returns the alerts that this monitor has raised.
func (st *State) OwnAlerts(now time.Time) []cluster.Alert {
	silences := st.Silences(now)
	st.mu.RLock()
	defer st.mu.RUnlock()
	out := make([]cluster.Alert, 0, len(st.alerts))
	for i := range st.alerts {
		a := &st.alerts[i]
		out = append(out, cluster.Alert{
			Alert: *a, Node: st.Name, Text: a.Text(), Silenced: alert.Silenced(silences, a, st.Name, now),
		})
	}
	return out
}

// HasAlerts reports whether this monitor or any other has raised an alert. It is cheaper than
// Alerts.
func (st *State) HasAlerts() bool {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return len(st.alerts)+len(st.cluster.Alerts) > 0
}

// Alerts returns this monitor's alerts and the host alerts of the other monitors, worst and newest
// first. Every monitor raises the same cluster alerts, so the cluster alerts of other monitors are
// skipped.
func (st *State) Alerts(now time.Time) []cluster.Alert {
	out := st.OwnAlerts(now)
	c := st.Cluster()
	for i := range c.Alerts {
		if a := c.Alerts[i]; a.Node != st.Name && !a.Cluster {
			out = append(out, a)
		}
	}
	slices.SortStableFunc(out, func(x, y cluster.Alert) int {
		return cmp.Or(cmp.Compare(y.Severity, x.Severity), cmp.Compare(y.Since, x.Since), cmp.Compare(x.ID(), y.ID()))
	})
	return out
}

// Problems returns the causes of all alerts, worst first.
func (st *State) Problems(now time.Time) []cluster.Problem {
	c := st.Cluster()
	return cluster.Problems(&c, st.Alerts(now), st.Verdict(now))
}

// Verdict says whether clients are being served. Host alerts never change the verdict on a cluster;
// the worst host alert is only appended to the explanation. A monitor that watches no cluster rates
// its own host instead.
func (st *State) Verdict(now time.Time) cluster.Verdict {
	alerts := st.Alerts(now)
	if !st.HasCluster {
		v := cluster.Verdict{Word: cluster.OK, Headline: cluster.Healthy, Why: st.Name}
		if a := firstUnsilenced(alerts, func(a *cluster.Alert) bool { return a.Severity == alert.Crit }); a != nil {
			v = cluster.Verdict{Word: cluster.Degraded, Headline: st.Name + " needs attention", Why: a.Text, Since: time.Unix(a.Since, 0)}
		}
		return v
	}
	before, c := st.ClusterStates()
	pollInterval := min(c.Time.Sub(before.Time), staleAfter)
	if !c.Time.IsZero() && now.Sub(c.Time) > staleAfter+pollInterval {
		why := cmp.Or(c.Error, st.Name+" cannot reach the other nodes")
		return cluster.Verdict{Word: cluster.Unknown, Headline: "No data from the cluster", Why: why, Since: c.Time}
	}
	v := cluster.VerdictOf(c, st.recentResponses())
	if v.Word != cluster.OK {
		return v
	}
	isCriticalLatency := func(a *cluster.Alert) bool {
		return a.Severity == alert.Crit && strings.HasPrefix(a.Series, "latency.")
	}
	if a := firstUnsilenced(alerts, isCriticalLatency); a != nil {
		return cluster.Verdict{Word: cluster.Degraded, Headline: cluster.Slow, Why: a.Text, Since: time.Unix(a.Since, 0)}
	}
	if a := firstUnsilenced(alerts, func(a *cluster.Alert) bool { return !a.Cluster }); a != nil {
		v.Why += "; " + a.Node + ": " + a.Text
	}
	return v
}

// firstUnsilenced returns the first alert that matches and is not silenced, or nil if there is
// none.
func firstUnsilenced(alerts []cluster.Alert, matches func(*cluster.Alert) bool) *cluster.Alert {
	for i := range alerts {
		if a := &alerts[i]; !a.Silenced && matches(a) {
			return a
		}
	}
	return nil
}

// staleAfter is how overdue the next cluster state may be before the verdict becomes Unknown.
// Verdict adds the polling interval, which is several seconds in large clusters.
const staleAfter = 4 * time.Second

// responsesSpan is how many seconds of responses the verdict considers.
const responsesSpan = 60

// recentResponses returns the responses that clients received in the last minute.
func (st *State) recentResponses() cluster.Responses {
	ring := st.History.Ring
	_, newest := ring.Bounds()
	from := newest - responsesSpan + 1
	responses := cluster.Responses{
		From: time.Unix(from, 0), Requests: ring.AppendValues(nil, "requests.rate", from, newest), Errors: ring.AppendValues(nil, "requests.errors", from, newest),
	}
	total := ring.Stat("requests.errors", from, newest).Sum
	if total < 1 {
		return responses
	}
	// Find the backend with the most errors.
	most := 0.0
	for _, name := range ring.Names("backend.*.errors") {
		if sum := ring.Stat(name, from, newest).Sum; sum > most {
			most = sum
			responses.Worst = strings.TrimSuffix(strings.TrimPrefix(name, "backend."), ".errors")
		}
	}
	responses.Share = most / total
	return responses
}
