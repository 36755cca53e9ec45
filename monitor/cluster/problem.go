package cluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"pingd/monitor/alert"
)

// Problem is one root cause together with the alerts that it has raised. Its texts are plain text
// and may contain names that users chose.
type Problem struct {
	ID       string         `json:"id"`
	Severity alert.Severity `json:"severity"`
	Since    int64          `json:"since"` // unix second
	Title    string         `json:"title"`
	Works    string         `json:"works"`              // what still works
	Do       string         `json:"do,omitempty"`       // the recommended next step
	Commands []string       `json:"commands,omitempty"` // the shell commands within Do
	Node     string         `json:"node,omitempty"`     // the affected host; empty for a problem of the cluster
	Silenced bool           `json:"silenced,omitempty"`
	Quiet    bool           `json:"quiet,omitempty"` // shown, but no notification is sent
	Lost     []string       `json:"lost,omitempty"`  // the unreachable nodes, if they are the cause
	LastLost time.Time      `json:"-"`               // the latest time at which one of those nodes responded
	Keys     []string       `json:"alerts"`          // the keys of Alerts: node/rule/subject
	Alerts   []Alert        `json:"-"`               // the most informative alert first

	// Headline and Rest are set only on the problem that the verdict describes. Headline starts
	// with the verdict's headline. Rest is Works without the part that the headline already states.
	Headline, Rest string `json:"-"`
}

// Key identifies an alert among the alerts of all monitors.
func (a *Alert) Key() string { return a.Node + "/" + a.ID() }

// consequenceWindow is how long after the loss of a node new cluster alerts are attributed to that
// loss.
const consequenceWindow = 2 * time.Minute

// lostNodesID is the ID of the problem that is caused by unreachable nodes.
const lostNodesID = "nodes"

// Problems groups alerts by their cause and returns the worst problem first. The verdict v must
// belong to the state s.
//
// A cause is the name that related alert rules share (see alert.Alert.Cause), such as "space" for
// disk space or "servers" for backends. The loss of a node overrides the cause of every alert that
// it explains.
func Problems(s *State, alerts []Alert, v Verdict) []Problem {
	lost := s.findLostNodes()
	var out []Problem
	indexByID := map[string]int{}
	for i := range alerts {
		a := &alerts[i]
		id := a.Cause()
		switch {
		case lost.isCauseOf(a):
			id = lostNodesID
		case !a.Cluster:
			id += "/" + a.Node
		}
		// For these causes, each file system, certificate or node is a separate problem. Refused
		// writes remain one problem, however often the leader changes.
		perSubject := a.Cause() == "space" || a.Cause() == "certificate" || a.Cause() == "restarts"
		if perSubject && id != lostNodesID && a.Rule != "store_refuses_writes" {
			id += "/" + a.Subject
		}
		at, known := indexByID[id]
		if !known {
			at = len(out)
			indexByID[id] = at
			out = append(out, Problem{ID: id, Since: a.Since, Silenced: true, Quiet: true})
		}
		p := &out[at]
		p.Alerts = append(p.Alerts, *a)
		p.Since = min(p.Since, a.Since)
		p.Silenced = p.Silenced && a.Silenced
		p.Quiet = p.Quiet && a.Quiet
		// A quiet alert sets the severity only if the problem has none yet.
		if !a.Quiet || p.Severity == alert.Clear {
			p.Severity = max(p.Severity, a.Severity)
		}
	}
	service, rest := s.describeService(v)
	for i := range out {
		out[i].describe(lost, service+rest)
		out[i].describeRefusal(s)
		out[i].describeEtcdQuota()
	}
	if p := v.findProblem(out); p != nil {
		p.Headline, p.Rest = v.Headline, strings.TrimLeft(rest, ",; ")
		if v.Word == Down || v.Headline == SomeErrors || v.Headline == Slow { // these headlines name no component
			p.Headline += ": " + p.Title
		}
	}
	slices.SortStableFunc(out, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(b.urgency(), a.urgency()), cmp.Compare(b.Since, a.Since), cmp.Compare(a.ID, b.ID))
	})
	return out
}

// findProblem returns the problem that the verdict describes, or nil if there is none. It prefers
// the problem whose cause matches the headline, and then the loss of nodes. If the headline implies
// no cause, a problem of the backends is the last choice.
func (v *Verdict) findProblem(all []Problem) *Problem {
	if v.Word != Down && v.Word != Degraded {
		return nil
	}
	cause := ""
	switch v.Headline {
	case headlineUnreachable:
		cause = "proxies"
	case headlineNoLeader:
		cause = "stores"
	case headlineWritesRefused:
		cause = "space"
	case Slow:
		cause = "load"
	case SomeErrors, headlineMostErrors, headlineAllErrors:
		cause = "servers"
	}
	var lost, backend *Problem
	for i := range all {
		p := &all[i]
		if p.Quiet || p.Node != "" {
			continue
		}
		switch first := p.Alerts[0].Cause(); {
		case p.ID == lostNodesID:
			lost = p
		case first == cause:
			return p
		case first == "servers":
			backend = p
		}
	}
	if lost == nil && cause == "" {
		return backend
	}
	return lost
}

// urgency orders problems. Silenced and quiet problems need no action and come last.
func (p *Problem) urgency() int {
	if p.Silenced || p.Quiet {
		return 0
	}
	return int(p.Severity)
}

// describe fills in the title, the next step and the other texts of the problem.
func (p *Problem) describe(lost lostNodes, works string) {
	slices.SortStableFunc(p.Alerts, func(a, b Alert) int { return cmp.Compare(a.Rank(), b.Rank()) })
	for i := range p.Alerts {
		p.Keys = append(p.Keys, p.Alerts[i].Key())
	}
	first := &p.Alerts[0]
	p.Works = works
	if p.ID == lostNodesID {
		p.Title = lost.title()
		p.Lost, p.LastLost = lost.names, lost.lastSeen
		p.Do, p.Commands = lost.nextStep()
		if first := lost.firstLoss(); !first.IsZero() { // zero if no monitor has ever seen the nodes
			p.Since = first.Unix() // an alert may date from an earlier loss
		}
		return
	}
	p.Title = first.Text
	p.Do, p.Commands = first.NextStep()
	if !first.Cluster {
		p.Node = first.Node
	}
	if more := countOtherSubjects(p.Alerts); more > 0 {
		p.Title += fmt.Sprintf(", and %d more", more)
	}
}

// countOtherSubjects counts the alerts that have the same rule as the first alert but another
// subject.
func countOtherSubjects(alerts []Alert) int {
	n := 0
	for i := range alerts[1:] {
		if a := &alerts[i+1]; a.Rule == alerts[0].Rule && a.Subject != alerts[0].Subject {
			n++
		}
	}
	return n
}

// describeService says what still works. The result text says whether clients are served, and rest
// continues that sentence with the leader and the remaining fault tolerance.
func (s *State) describeService(v Verdict) (text, rest string) {
	if s.Time.IsZero() {
		return "", ""
	}
	text = "Writes continue"
	running, _, _ := s.countProxies()
	switch {
	case v.Word == Down || v.Headline == SomeErrors || v.Headline == Slow:
		text = v.Headline
	case running > 0:
		text = "Visits go on"
	}
	if s.Leader != "" {
		rest = ", " + s.Leader + " is the leader"
	}
	if tolerance := strings.TrimSuffix(s.faultTolerance(), "; "); tolerance != "" {
		rest += "; " + tolerance
	}
	return text, rest
}

// lostNodes describes the processes that do not respond.
type lostNodes struct {
	names     []string
	roles     []string    // set only if a single node is lost
	hosts     []string    // their addresses
	stopped   bool        // all of them were stopped cleanly
	lastSeen  time.Time   // the latest of seenTimes
	seenTimes []time.Time // when each node last responded
}

func (s *State) findLostNodes() lostNodes {
	names, last := s.deadNodes()
	l := lostNodes{names: names, lastSeen: last, stopped: len(names) > 0}
	for _, name := range names {
		n := findByName(s.Nodes, name, func(n *Node) string { return n.Name })
		if n == nil {
			l.stopped = false
			l.seenTimes = append(l.seenTimes, last)
			continue
		}
		l.seenTimes = append(l.seenTimes, n.LastSeen)
		l.stopped = l.stopped && !n.Left.IsZero()
		if len(names) == 1 {
			l.roles = n.Roles
		}
		if host, _, err := net.SplitHostPort(n.Admin); err == nil {
			l.hosts = append(l.hosts, host)
		}
	}
	return l
}

// firstLoss returns when the first of the nodes was lost, or the zero time if that is unknown.
func (l *lostNodes) firstLoss() time.Time {
	var first time.Time
	for _, t := range l.seenTimes {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// isCauseOf reports whether the loss of the nodes explains an alert.
func (l *lostNodes) isCauseOf(a *Alert) bool {
	if len(l.names) == 0 || !a.Cluster {
		return false
	}
	switch a.Rule {
	case "node_dead", "quorum_at_risk", "no_leader", "visitors_cut_off":
		return true
	case "backend_down", "follower_lag":
		host, _, err := net.SplitHostPort(a.Subject)
		if slices.Contains(l.names, a.Subject) || (err == nil && slices.Contains(l.hosts, host)) {
			return true
		}
	case "certificate_ends", "clock_skew", "store_refuses_writes":
		return false
	}
	since := time.Unix(a.Since, 0)
	return slices.ContainsFunc(l.seenTimes, func(t time.Time) bool {
		return since.After(t.Add(-time.Second)) && since.Before(t.Add(consequenceWindow))
	})
}

func (l *lostNodes) title() string {
	singular, plural := " is not responding", " are not responding"
	if l.stopped {
		singular, plural = " is stopped", " are stopped"
	}
	if len(l.names) > 1 {
		return joinNames(l.names) + plural
	}
	text := l.names[0] + singular
	if len(l.roles) > 0 {
		text += " (" + strings.Join(l.roles, ", ") + ")"
	}
	return text
}

func (l *lostNodes) nextStep() (text string, commands []string) {
	if len(l.names) > 1 {
		return alert.ExpandStep("`systemctl start pingd` on each of them; `pingd members` lists them", "")
	}
	return alert.ExpandStep("`systemctl start pingd` on {s}; if it is permanently lost: `pingd replace {s} NEW`", l.names[0])
}
