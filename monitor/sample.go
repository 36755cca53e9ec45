package monitor

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/host"
	"pingd/monitor/series"
	"pingd/monitor/state"
)

const (
	// firstGap is the time between the first two samples: rates exist soon after the start.
	firstGap = 250 * time.Millisecond
	// slowEvery is how often, in ticks, the whole process table is read and sent to pages.
	// Where a scan takes long it is done less often, so that it costs at most 1/scanShare
	// of a core.
	slowEvery    = 5
	scanShare    = 200
	topProcesses = 10
)

// runSampler takes two samples close together, then one at each whole second: the seconds
// of all monitors are the same.
func (m *Monitor) runSampler(ctx context.Context) {
	m.tick(time.Now())
	timer := time.NewTimer(firstGap)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		now := time.Now()
		m.tick(now)
		// Measured since now, as time.Until the next whole second would be an hour if the
		// clock were set back by one meanwhile.
		timer.Reset(time.Second - time.Duration(now.Nanosecond()) - time.Since(now))
	}
}

// tick takes a sample, records it, evaluates the alerts and updates the pages.
func (m *Monitor) tick(now time.Time) {
	m.sampler.Read(now, m.spare)
	slow := m.readProcesses(now)
	m.mu.Lock()
	m.prev, m.sample, m.spare = m.sample, m.spare, m.prev
	m.mu.Unlock()
	m.ticks++
	if slow {
		m.refreshSlow()
	}
	m.record(now)
	m.evaluateAlerts(now)
	m.samples.Add(1)
	m.tookNano.Store(int64(time.Since(now)))
	m.api.Publish(now, slow)
}

// readProcesses reads the process table, or only the busiest processes. It reports whether
// it read all.
func (m *Monitor) readProcesses(now time.Time) bool {
	seconds := float64(now.UnixNano()) / 1e9
	if m.ticks >= 2 && m.ticks < m.nextScan {
		m.processes.Refresh(seconds)
		return false
	}
	started := time.Now()
	if err := m.processes.Scan(seconds); err != nil {
		m.cfg.Logger.Debug("could not read the process table", "component", "monitor", "err", err)
	}
	every := max(slowEvery, int(time.Since(started)*scanShare/time.Second))
	m.nextScan = m.ticks - m.ticks%slowEvery + every
	return true
}

// record writes the newest second into the history.
func (m *Monitor) record(now time.Time) {
	if m.prev.Time.IsZero() {
		return
	}
	before, state := m.state.ClusterStates()
	machine := m.state.Machine()
	m.mu.RLock()
	hours := m.spaceHours
	m.mu.RUnlock()
	m.checkClock(now.Unix())
	share, known := m.visits.share(m.history.Ring, now.Unix())
	if state.Time != m.recorded {
		m.served = m.state.Verdict(now).Word
	}
	m.rec.Begin(m.history.Ring, now.Unix())
	defer m.rec.End()
	if m.state.HasCluster && m.served != "" && m.served != cluster.Unknown && now.Sub(state.Time) < maxLook+pollTimeout {
		m.rec.Put(100*series.Bool(m.served != cluster.Down), "served.share")
	}
	if known {
		m.rec.Put(m.visits.usual, "requests.usual")
		m.rec.Put(share, "requests.of_usual")
	}
	host.Record(&m.rec, m.prev, m.sample)
	if count := m.processes.Count(); count > 0 {
		m.rec.Put(float64(count), "procs.count")
	}
	host.RecordSpaces(&m.rec, machine.Spaces, hours)
	host.RecordTemperatures(&m.rec, machine.Temperatures)
	m.self.record(&m.rec, m.processes, now)
	switch every := lookEvery(&state); {
	case state.Time != m.recorded:
		m.rec.Keep(func() { cluster.Record(&m.rec, &before, &state) })
		m.recorded = state.Time
	case every > time.Second && now.Sub(state.Time) < every+time.Second:
		m.rec.Repeat("raft.leader_changes", "raft.failovers", "node.*.restarts") // each counts once
	}
}

// checkClock drops samples from the future after the clock was set back.
func (m *Monitor) checkClock(now int64) {
	if _, newest := m.history.Bounds(); now < newest {
		m.cfg.Logger.Warn("the clock was set back; dropped the samples after the new time",
			"component", "monitor", "seconds", newest-now)
		m.history.Rewind(now)
		m.alerts.Rewind(now)
	}
}

// refreshSlow updates what pages get every slowEvery ticks.
func (m *Monitor) refreshSlow() {
	s := state.Slow{
		Processes: m.processes.Top(topProcesses), Count: m.processes.Count(),
		Containers: m.containers(), Warnings: m.warnings(),
	}
	if m.state.SetSlow(s) && len(s.Warnings) > 0 {
		m.cfg.Logger.Info("some metrics of the host are missing", "component", "monitor", "missing", strings.Join(s.Warnings, "; "))
	}
}

// containers lists the containers, named by the engine, by the pingd in them, or by their
// ID.
func (m *Monitor) containers() []state.Container {
	nodes := m.state.Cluster().Nodes
	m.mu.RLock()
	names := m.containerNames
	m.mu.RUnlock()
	var out []state.Container
	for i := range m.sample.Containers {
		c := &m.sample.Containers[i]
		known, ok := names[c.ID]
		if !ok && c.Engine != "lxc" && c.Engine != "nspawn" {
			select {
			case m.unnamed <- struct{}{}:
			default:
			}
		}
		b := state.Container{
			ID: host.ShortID(c.ID), Path: c.Path, Name: known.Name, Image: known.Image, Service: known.Service,
			Engine: c.Engine, CPULimit: c.CPULimit, MemLimit: c.MemoryLimit, OOMKills: c.OOMKills,
		}
		for j := range nodes {
			if n := &nodes[j]; n.Container == c.ID && c.ID != "" {
				b.Node, b.Roles = n.Name, n.Roles
			}
		}
		if b.Name == "" {
			b.Name = b.Node
		}
		if b.Name == "" {
			b.Name = b.ID
		}
		out = append(out, b)
	}
	return out
}

func (m *Monitor) warnings() []string {
	w := append(m.sampler.Warnings(), m.processes.Warnings()...)
	if m.cfg.HostProc == "/proc" && inContainer() {
		w = append(w, "showing this container, not its host: start it with -v /proc:/host/proc:ro -v /sys:/host/sys:ro")
	}
	m.mu.RLock()
	spaceProblem := m.spaceProblem
	m.mu.RUnlock()
	if spaceProblem != "" {
		w = append(w, spaceProblem)
	}
	for _, c := range m.notify.Status() {
		if c.Problem != "" {
			w = append(w, "alerts are not delivered: "+c.Problem)
		}
	}
	if p := m.history.Stats().Problem; p != "" {
		w = append(w, "history is in memory only: "+p)
	}
	return w
}

// evaluateAlerts applies the rules to the newest second and handles what changed.
func (m *Monitor) evaluateAlerts(now time.Time) {
	changes := m.alerts.Evaluate(now.Unix(), m.history.Ring)
	defer m.tellProblems(now)
	if len(changes) == 0 {
		if m.ticks%slowEvery == 0 || m.ticks == 1 {
			m.state.SetAlerts(m.alerts.Active()) // with new values, or those of before the start
			m.rememberProblems(now)
		}
		return
	}
	m.state.SetAlerts(m.alerts.Active())
	m.rememberProblems(now)
	m.history.SaveState(now.Unix(), stateAlerts, m.alerts.Save(now.Unix()))
	m.recordEvents(m.state.Events.Add(eventsOf(changes, now)))
}

// rememberProblems keeps a list of the problems that are over.
func (m *Monitor) rememberProblems(now time.Time) {
	if m.state.Past.Open() == 0 && !m.state.Raised() {
		return
	}
	if m.state.Past.Update(m.state.Problems(now), now.Unix()) {
		m.savePast(now)
	}
}

func (m *Monitor) savePast(now time.Time) {
	m.history.SaveState(now.Unix(), statePast, m.state.Past.Save())
}

func eventsOf(changes []alert.Change, now time.Time) []cluster.Event {
	var events []cluster.Event
	for i := range changes {
		c := &changes[i]
		e := cluster.Event{Time: now.UTC(), Kind: "alert", Subject: c.Rule, Severity: cluster.Warn, Text: c.Text()}
		switch {
		case c.Severity == alert.Clear && c.Gone:
			e.Severity, e.Text = cluster.Info, "no more values: "+c.Text()
		case c.Severity == alert.Clear:
			e.Severity, e.Text = cluster.Good, "cleared: "+c.Text()
		case c.Severity == alert.Crit:
			e.Severity = cluster.Bad
		}
		events = append(events, e)
	}
	return events
}

// visits compares the present visits with the usual ones.
type visits struct {
	usual float64 // a second, in the hour before
	at    int64   // when usual was measured
}

const (
	usualSpan  = 3600 // seconds that tell what is usual
	recentSpan = 120  // seconds that are compared with them
	usualEvery = 30   // seconds between two measurements
)

// share returns the visits of the last two minutes as a percentage of the usual ones; false while
// it is not known what is usual. While hardly any visit comes the usual ones stay what they were.
func (v *visits) share(ring *history.Ring, now int64) (float64, bool) {
	recent := ring.Stat("requests.rate", now-recentSpan, now)
	if recent.N == 0 {
		return 0, false
	}
	rate := recent.Sum / float64(recent.N)
	if (now-v.at >= usualEvery || now < v.at) && rate >= v.usual/10 {
		v.at = now
		before := ring.Stat("requests.rate", now-usualSpan, now-recentSpan)
		if v.usual = 0; before.N > usualSpan/4 {
			v.usual = before.Sum / float64(before.N)
		}
	}
	return series.Percent(rate, v.usual), v.usual > 0
}

// selfUsage measures the CPU and memory that this process uses.
type selfUsage struct {
	last host.Usage
	at   time.Time
	rate float64
}

// selfEvery is the time between two measurements.
const selfEvery = 5 * time.Second

func (s *selfUsage) record(r *series.Recorder, processes host.ProcessReader, now time.Time) {
	span := now.Sub(s.at)
	if span < selfEvery && !s.at.IsZero() {
		r.Put(s.rate, "self.cpu")
		r.Put(s.last.Memory, "self.memory")
		return
	}
	usage, ok := processes.OwnUsage(float64(now.UnixNano()) / 1e9)
	if !ok {
		return
	}
	elapsed := usage.ReadAt - s.last.ReadAt
	if !s.at.IsZero() && elapsed > 0 && usage.CPUSeconds >= s.last.CPUSeconds {
		s.rate = 100 * (usage.CPUSeconds - s.last.CPUSeconds) / elapsed
	}
	s.last, s.at = usage, now
	r.Put(s.rate, "self.cpu")
	r.Put(usage.Memory, "self.memory")
}

// encode is json.Marshal for values that cannot fail.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	return b
}
