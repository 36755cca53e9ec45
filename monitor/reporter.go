package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/notify"
)

// takeoverWindow covers the moment when another monitor becomes responsible for the cluster's
// notifications. That monitor reports all problems younger than this again, because its predecessor
// may have died before reporting them. A duplicate is better than a lost notification.
const takeoverWindow = time.Minute

// reportProblems sends notifications about problems that have begun, become worse or been resolved.
// Only one monitor sends notifications about the cluster. The other monitors track the same
// problems silently, so that they can take over.
func (m *Monitor) reportProblems(now time.Time) {
	if m.notify.ChannelCount() == 0 {
		return
	}
	own := slices.DeleteFunc(m.state.OwnAlerts(now), func(a cluster.Alert) bool { return a.Quiet })
	if len(own) == 0 && len(m.reporter.problems) == 0 {
		m.reporter.initialized = true
		return
	}
	m.mu.RLock()
	responsible := m.notifiesForCluster
	m.mu.RUnlock()
	c := m.state.Cluster()
	m.notify.Notify(m.reporter.update(&c, cluster.Problems(&c, own, m.state.Verdict(now)), responsible, now))
}

// reporter tracks the problems that have been reported, so that each problem causes one
// notification when it begins and one when it is resolved, however its alerts come and go in
// between. The zero value is ready to use.
type reporter struct {
	problems         []*reportedProblem
	responsible      bool      // this monitor sends the notifications about the cluster
	responsibleUntil time.Time // when it last stopped being responsible
	initialized      bool      // the alerts that were restored at startup have been seen
}

// reportedProblem is a problem that this monitor or another has reported.
type reportedProblem struct {
	cluster.Problem
	raised   map[string]cluster.Alert // the alerts that are still raised, by key
	cleared  []cluster.Alert          // the alerts that have cleared
	resolved bool                     // the problem is over; any alerts that are still raised are aftereffects
	restored bool                     // the problem was reported before this monitor restarted
	sent     bool                     // this monitor has sent a notification about the problem
	id       string                   // shared by all notifications about the problem
}

// update compares the current problems with the reported problems, and returns the notices to send.
func (r *reporter) update(c *cluster.State, problems []cluster.Problem, responsible bool, now time.Time) []notify.Notice {
	if responsible && !r.responsible {
		// Forget recent problems of the cluster, so that they are reported again below.
		r.problems = slices.DeleteFunc(r.problems, func(p *reportedProblem) bool {
			aboutCluster := p.Node == ""
			return aboutCluster && !p.restored && now.Sub(time.Unix(p.Since, 0)) < takeoverWindow
		})
	}
	if r.responsible && !responsible {
		r.responsibleUntil = now
	}
	r.responsible = responsible
	// The monitor that takes over may be the node that was lost, which knows nothing about the
	// problem. The previous monitor therefore still reports the resolution for a while.
	recentlyResponsible := now.Sub(r.responsibleUntil) < takeoverWindow
	raised := map[string]bool{}
	for i := range problems {
		for _, key := range problems[i].Keys {
			raised[key] = true
		}
	}
	var out []notify.Notice
	send := func(p *reportedProblem, n notify.Notice) {
		aboutOwnHost := p.Node != ""
		owesResolution := p.resolved && p.sent && recentlyResponsible
		if !p.Silenced && (aboutOwnHost || responsible || owesResolution) {
			p.sent = true
			out = append(out, n)
		}
	}
	// Report the problems that are over, and forget them once their last alert has cleared.
	r.problems = slices.DeleteFunc(r.problems, func(p *reportedProblem) bool {
		p.moveCleared(raised)
		if !p.resolved && !p.persists() {
			p.resolved = true
			send(p, p.resolvedNotice(c, now))
		}
		return p.resolved && len(p.raised) == 0
	})
	// Report the problems that are new or have changed. The problems of the first call were
	// restored from disk, so they were reported before the restart.
	for i := range problems {
		p := &problems[i]
		known, newAlerts := r.find(p)
		if known == nil || known.resolved {
			if len(newAlerts) > 0 {
				next := &reportedProblem{Problem: *p, raised: map[string]cluster.Alert{}, restored: !r.initialized, id: fmt.Sprintf("%s/%d", p.ID, p.Since)}
				next.add(newAlerts)
				r.problems = append(r.problems, next)
				if r.initialized {
					send(next, next.raisedNotice(alert.Clear, newAlerts))
				}
			}
			continue
		}
		if n, changed := known.update(p, newAlerts, now); changed {
			send(known, n)
		}
	}
	r.initialized = true
	return out
}

// update stores the current state of a reported problem. It returns a notice if the problem has
// become worse or has new alerts.
func (p *reportedProblem) update(current *cluster.Problem, newAlerts []cluster.Alert, now time.Time) (n notify.Notice, changed bool) {
	unsilenced := p.Silenced && !current.Silenced // it was never reported, or people may have forgotten it
	p.Silenced = current.Silenced
	worse := p.hasWorsened(current, now) || unsilenced
	if !worse && len(newAlerts) == 0 {
		return n, false
	}
	before, since, lost := p.Severity, p.Since, p.Lost
	p.add(newAlerts)
	p.Problem = *current
	if !worse {
		p.Lost = lost // the nodes that were lost since then have yet to be reported
	}
	p.Severity, p.Since = max(before, current.Severity), min(since, current.Since)
	// The slice expression makes append copy newAlerts. The problem's first alert is its most
	// informative one.
	n = p.raisedNotice(before, append(newAlerts[:len(newAlerts):len(newAlerts)], current.Alerts[0]))
	// Joined means that alerts were merely added, which only programs are told.
	n.Joined = !worse
	return n, true
}

// find returns the reported problem that shares an alert with p, or nil if there is none. It also
// returns the alerts of p that belong to no reported problem.
func (r *reporter) find(p *cluster.Problem) (known *reportedProblem, newAlerts []cluster.Alert) {
	for i := range p.Alerts {
		a := &p.Alerts[i]
		at := slices.IndexFunc(r.problems, func(t *reportedProblem) bool { _, ok := t.raised[a.Key()]; return ok })
		if at < 0 {
			newAlerts = append(newAlerts, *a)
		} else if known == nil || known.resolved {
			known = r.problems[at]
		}
	}
	return known, newAlerts
}

func (p *reportedProblem) add(alerts []cluster.Alert) {
	for i := range alerts {
		p.raised[alerts[i].Key()] = alerts[i]
	}
}

// moveCleared moves the alerts that are no longer raised to p.cleared.
func (p *reportedProblem) moveCleared(raised map[string]bool) {
	for key, a := range p.raised {
		if !raised[key] {
			p.cleared = append(p.cleared, a)
			delete(p.raised, key)
		}
	}
}

// persists reports whether the cause of the problem is still present. If the problem is the loss of
// nodes (p.Lost names them), aftereffects such as an alert about frequent elections may continue
// for a while after the nodes have returned, and they do not count.
func (p *reportedProblem) persists() bool {
	if p.Lost == nil {
		return len(p.raised) > 0
	}
	consequences := 0
	for _, a := range p.raised {
		switch a.Cause() {
		case "elections", "load", "visits":
			consequences++
		}
	}
	return len(p.raised) > consequences
}

// lossSettleTime delays the notification about a further lost node, because the alerts that follow
// from the loss may raise the severity.
const lossSettleTime = 8 * time.Second

// hasWorsened reports whether the problem has become worse and must be reported again.
func (p *reportedProblem) hasWorsened(next *cluster.Problem, now time.Time) bool {
	moreLost := p.Lost != nil && len(next.Lost) > len(p.Lost) && now.Sub(next.LastLost) >= lossSettleTime
	return next.Severity > p.Severity || moreLost
}

// raisedNotice returns the notice that the problem has begun or become worse.
func (p *reportedProblem) raisedNotice(before alert.Severity, newAlerts []cluster.Alert) notify.Notice {
	n := notify.Notice{Change: alert.Change{Alert: p.Alerts[0].Alert, Before: before}, ID: p.id, Title: p.Title, Works: p.Works, Do: p.Do}
	if p.Headline != "" {
		n.Title, n.Works = p.Headline, p.Rest
	}
	n.Severity, n.Since = p.Severity, p.Since
	for i := range newAlerts {
		if newAlerts[i].Key() != p.Alerts[0].Key() {
			n.More = append(n.More, alert.Change{Alert: newAlerts[i].Alert})
		}
	}
	return n
}

// resolvedNotice returns the notice that the problem is resolved.
func (p *reportedProblem) resolvedNotice(c *cluster.State, now time.Time) notify.Notice {
	lasted := api.FormatDuration(now.Sub(time.Unix(p.Since, 0)))
	n := notify.Notice{ID: p.id, Title: "resolved after " + lasted + ": " + p.Title}
	if p.Lost != nil {
		n.Title = p.describeReturn(c) + " after " + lasted
	}
	slices.SortFunc(p.cleared, func(a, b cluster.Alert) int {
		return cmp.Or(cmp.Compare(a.Rank(), b.Rank()), cmp.Compare(a.Key(), b.Key()))
	})
	for i, a := range p.cleared {
		change := alert.Change{Alert: a.Alert, Before: a.Severity}
		change.Severity, change.Changed = alert.Clear, now.Unix()
		if i == 0 {
			n.Change = change
		} else {
			n.More = append(n.More, change)
		}
	}
	return n
}

// describeReturn says whether the lost nodes are back or have left the cluster.
func (p *reportedProblem) describeReturn(c *cluster.State) string {
	for _, name := range p.Lost {
		alive := func(n cluster.Node) bool { return n.Name == name && n.Alive }
		stores := func(s cluster.Store) bool { return s.Name == name && s.Alive }
		if !slices.ContainsFunc(c.Nodes, alive) && !slices.ContainsFunc(c.Stores, stores) {
			return fmt.Sprintf("%s no longer belongs to the cluster,", name)
		}
	}
	return cluster.DescribeBack(p.Lost)
}
