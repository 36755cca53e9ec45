package monitor

import (
	"fmt"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/notify"
)

const (
	// outageSettle is how long after its start a monitor waits for all nodes to be known.
	outageSettle = 15 * time.Second
	// minOutage is the shortest outage that is reported. After a crash, up to a minute is missing
	// from the end of the history, and a quick restart should not count as an outage.
	minOutage = 90 * time.Second
)

// outageDetector finds out, once after the monitor starts, whether the whole cluster was down. No
// monitor can report such an outage while it lasts, because all monitors are down too.
type outageDetector struct {
	historyEnd time.Time // the newest second in the history when the monitor started
	firstPoll  time.Time // when the cluster first responded
	done       bool
}

// detect returns the period during which the whole cluster was down, given the newest state at time
// now. It returns false if there was no outage, if it is too early to tell, or if it has already
// given its result.
func (o *outageDetector) detect(c *cluster.State, now time.Time) (from, to time.Time, ok bool) {
	if o.firstPoll.IsZero() {
		o.firstPoll = now
	}
	if o.done || now.Sub(o.firstPoll) < outageSettle {
		return from, to, false
	}
	o.done = true
	for i := range c.Nodes {
		n := &c.Nodes[i]
		switch {
		case !n.Alive || n.Started.IsZero(): // this node says nothing about the outage
		case !n.Started.After(o.historyEnd): // this node kept running
			return from, to, false
		case to.IsZero() || n.Started.Before(to): // the outage ended when the first node started
			to = n.Started
		}
	}
	longEnough := !o.historyEnd.IsZero() && to.Sub(o.historyEnd) >= minOutage
	return o.historyEnd, to, longEnough
}

// reportOutage records that the whole cluster was down, and sends a notification.
func (m *Monitor) reportOutage(from, to, now time.Time) {
	text := fmt.Sprintf("the whole cluster was down for about %s, until %s", api.FormatDuration(to.Sub(from)), to.Local().Format("15:04:05 MST"))
	m.recordEvents(m.state.Events.Add([]cluster.Event{{Time: to.UTC(), Kind: "cluster", Severity: cluster.Bad, Subject: "cluster", Text: text}}))
	m.state.Past.Add(cluster.PastProblem{Title: "the whole cluster was down", Severity: alert.Crit, Since: from.Unix(), Until: to.Unix()})
	m.savePast(now)
	// Record the outage as 0 % served. The history in memory holds at most an hour.
	zeros := make([]float32, min(to.Unix()-from.Unix(), 3600))
	m.history.Fill("served.share", from.Unix(), zeros)
	m.history.RewriteSeconds(from.Unix(), to.Unix())
	m.mu.RLock()
	responsible := m.notifiesForCluster
	m.mu.RUnlock()
	if responsible {
		// A notice whose severity has gone from Crit to Clear (the zero value) reports a resolved
		// problem.
		m.notify.Notify([]notify.Notice{{
			ID: fmt.Sprintf("outage/%d", to.Unix()), Title: text,
			Change: alert.Change{Before: alert.Crit, Alert: alert.Alert{Rule: "cluster_down", Series: "nodes.alive", Since: from.Unix(), Changed: now.Unix(), Cluster: true}},
		}})
	}
}
