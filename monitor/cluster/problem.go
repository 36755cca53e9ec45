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

// Problem is one cause with the alerts that it raised. Its texts are plain text and may contain
// names that users chose.
type Problem struct {
	ID       string         `json:"id"`
	Severity alert.Severity `json:"severity"`
	Since    int64          `json:"since"` // unix second
	Title    string         `json:"title"`
	Works    string         `json:"works"`              // what still works
	Do       string         `json:"do,omitempty"`       // the next step
	Commands []string       `json:"commands,omitempty"` // that stand in Do
	Node     string         `json:"node,omitempty"`     // the host that it is about; empty: the cluster
	Silenced bool           `json:"silenced,omitempty"`
	Quiet    bool           `json:"quiet,omitempty"` // not sent
	Lost     []string       `json:"lost,omitempty"`  // the nodes that do not answer, if that is the cause
	LastLost time.Time      `json:"-"`               // when the last of them answered last
	Keys     []string       `json:"alerts"`          // of Alerts: node/rule/subject
	Alerts   []Alert        `json:"-"`               // the first tells most

	// Headline begins with that of the verdict, if both tell of the same; else it is empty. Rest is Works
	// without what the headline says.
	Headline, Rest string `json:"-"`
}

// Key identifies an alert among those of all monitors.
func (a *Alert) Key() string { return a.Node + "/" + a.ID() }

// aftermath is how long after the loss of a node new alerts about the cluster are consequences of
// it.
const aftermath = 2 * time.Minute

// Problems groups alerts by their cause, worst first. v is the verdict on the state.
func Problems(s *State, alerts []Alert, v Verdict) []Problem {
	lost := s.lostNodes()
	var out []Problem
	place := map[string]int{}
	for i := range alerts {
		a := &alerts[i]
		id := a.Cause()
		switch {
		case lost.explain(a):
			id = "nodes"
		case !a.Cluster:
			id += "/" + a.Node
		}
		// A refusal is one problem, however often the leader changes while it lasts.
		if id != "nodes" && a.Rule != "store_refuses_writes" && (a.Cause() == "space" || a.Cause() == "certificate" || a.Cause() == "restarts") {
			id += "/" + a.Subject // each is a cause of its own
		}
		at, known := place[id]
		if !known {
			at, place[id] = len(out), len(out)
			out = append(out, Problem{ID: id, Since: a.Since, Silenced: true, Quiet: true})
		}
		p := &out[at]
		p.Alerts = append(p.Alerts, *a)
		p.Since, p.Silenced, p.Quiet = min(p.Since, a.Since), p.Silenced && a.Silenced, p.Quiet && a.Quiet
		if !a.Quiet || p.Severity == alert.Clear {
			p.Severity = max(p.Severity, a.Severity)
		}
	}
	goesOn, rest := s.works(v)
	for i := range out {
		out[i].describe(lost, goesOn+rest)
		out[i].describeRefusal(s)
	}
	if p := v.problem(out); p != nil {
		p.Headline, p.Rest = v.Headline, strings.TrimLeft(rest, ",; ")
		if v.Word == Down || v.Headline == SomeErrors || v.Headline == Slow { // these name no part
			p.Headline += ": " + p.Title
		}
	}
	slices.SortStableFunc(out, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(b.weight(), a.weight()), cmp.Compare(b.Since, a.Since), cmp.Compare(a.ID, b.ID))
	})
	return out
}

// problem returns the one of which the verdict tells, nil if there is none.
func (v *Verdict) problem(all []Problem) *Problem {
	if v.Word != Down && v.Word != Degraded {
		return nil
	}
	cause := ""
	switch v.Headline {
	case "Visitors get no answer":
		cause = "proxies"
	case "Nothing can be written":
		cause = "stores"
	case "Writes are refused":
		cause = "space"
	case Slow:
		cause = "load"
	case SomeErrors, "Visitors get errors", "Most visitors get errors":
		cause = "servers"
	}
	var lost, server *Problem
	for i := range all {
		p := &all[i]
		if p.Quiet || p.Node != "" {
			continue
		}
		switch first := p.Alerts[0].Cause(); {
		case p.ID == "nodes":
			lost = p
		case first == cause:
			return p
		case first == "servers":
			server = p
		}
	}
	if lost == nil && cause == "" {
		return server
	}
	return lost
}

// weight orders problems: those that need action first.
func (p *Problem) weight() int {
	if p.Silenced || p.Quiet {
		return 0
	}
	return int(p.Severity)
}

func (p *Problem) describe(lost lostNodes, works string) {
	slices.SortStableFunc(p.Alerts, func(a, b Alert) int { return cmp.Compare(a.Rank(), b.Rank()) })
	for i := range p.Alerts {
		p.Keys = append(p.Keys, p.Alerts[i].Key())
	}
	first := &p.Alerts[0]
	p.Works = works
	if p.ID == "nodes" {
		p.Title, p.Lost, p.LastLost = lost.title(), lost.names, lost.last
		p.Do, p.Commands = lost.do()
		if first := lost.first(); !first.IsZero() { // else no monitor has seen them
			p.Since = first.Unix() // an alert may last from an earlier loss
		}
		return
	}
	p.Title = first.Text
	p.Do, p.Commands = first.Do()
	if !first.Cluster {
		p.Node = first.Node
	}
	if more := similar(p.Alerts); more > 0 {
		p.Title += fmt.Sprintf(", and %d more", more)
	}
}

// similar counts the other subjects of the first alert's rule.
func similar(alerts []Alert) int {
	n := 0
	for i := range alerts[1:] {
		if a := &alerts[i+1]; a.Rule == alerts[0].Rule && a.Subject != alerts[0].Subject {
			n++
		}
	}
	return n
}

// works says what still works: whether visits go on, and the rest.
func (s *State) works(v Verdict) (text, rest string) {
	if s.Time.IsZero() {
		return "", ""
	}
	text = "Writing goes on"
	running, _, _ := s.proxies()
	switch {
	case v.Word == Down || v.Headline == SomeErrors || v.Headline == Slow:
		text = v.Headline
	case running > 0:
		text = "Visits go on"
	}
	if s.Leader != "" {
		rest = ", " + s.Leader + " leads"
	}
	if safety := strings.TrimSuffix(s.safety(), "; "); safety != "" {
		rest += "; " + safety
	}
	return text, rest
}

// lostNodes are processes that do not answer.
type lostNodes struct {
	names   []string
	roles   []string // what they did, if it is one
	hosts   []string // their addresses
	stopped bool     // all were stopped in good order
	last    time.Time
	times   []time.Time // when each answered last
}

func (s *State) lostNodes() lostNodes {
	names, last := s.deadNodes()
	l := lostNodes{names: names, last: last, stopped: len(names) > 0}
	for _, name := range names {
		n := findByName(s.Nodes, name, func(n *Node) string { return n.Name })
		if n == nil {
			l.stopped, l.times = false, append(l.times, last)
			continue
		}
		l.times = append(l.times, n.LastSeen)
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

// first returns when the first of the nodes was lost; the zero time if that is not known.
func (l *lostNodes) first() time.Time {
	var first time.Time
	for _, t := range l.times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// explain reports whether the loss of the nodes is the cause of an alert.
func (l *lostNodes) explain(a *Alert) bool {
	if len(l.names) == 0 || !a.Cluster {
		return false
	}
	switch a.Rule {
	case "node_dead", "quorum_at_risk", "no_leader", "visitors_cut_off":
		return true
	case "backend_down", "follower_lag":
		host, _, err := net.SplitHostPort(a.Subject)
		if slices.Contains(l.names, a.Subject) || err == nil && slices.Contains(l.hosts, host) {
			return true
		}
	case "certificate_ends", "clock_skew", "store_refuses_writes":
		return false
	}
	since := time.Unix(a.Since, 0)
	return slices.ContainsFunc(l.times, func(t time.Time) bool { return since.After(t.Add(-time.Second)) && since.Before(t.Add(aftermath)) })
}

func (l *lostNodes) title() string {
	verb, verbs := " does not answer", " do not answer"
	if l.stopped {
		verb, verbs = " is stopped", " are stopped"
	}
	if len(l.names) > 1 {
		return joinNames(l.names) + verbs
	}
	text := l.names[0] + verb
	if len(l.roles) > 0 {
		text += " (" + strings.Join(l.roles, ", ") + ")"
	}
	return text
}

func (l *lostNodes) do() (text string, commands []string) {
	if len(l.names) > 1 {
		return alert.Step("`systemctl start pingd`, on each of them; `pingd members` shows them", "")
	}
	return alert.Step("`systemctl start pingd`, on {s}; if it is lost for good: `pingd replace {s} NEW`", l.names[0])
}
