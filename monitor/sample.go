package monitor

import (
	"cmp"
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
	// firstSampleDelay is the time between the first two samples. It is short, so that rates are
	// available soon after the start.
	firstSampleDelay = 250 * time.Millisecond
	// scanEvery is the number of ticks between two scans of the whole process table. If a scan is
	// slow, scans become less frequent, so that they use at most 1/scanCostFactor of a core.
	scanEvery      = 5
	scanCostFactor = 200
	topProcesses   = 10
)

// runSampler takes two samples close together, and then a sample at the start of each second, so
// that the samples of all monitors line up.
func (m *Monitor) runSampler(ctx context.Context) {
	m.tick(time.Now())
	timer := time.NewTimer(firstSampleDelay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		now := time.Now()
		m.tick(now)
		// This uses the monotonic clock. Waiting until a wall-clock time would take an hour if the
		// clock were set back by an hour in the meantime.
		timer.Reset(time.Second - time.Duration(now.Nanosecond()) - time.Since(now))
	}
}

// tick takes a sample, records it, evaluates the alerts and updates the pages.
func (m *Monitor) tick(now time.Time) {
	m.sampler.Read(now, m.spareSample)
	scanned := m.readProcesses(now)
	m.mu.Lock()
	// Rotate the three buffers. The new sample was read into the spare one without the lock, so
	// that Collect can read m.sample in the meantime.
	m.previousSample, m.sample, m.spareSample = m.sample, m.spareSample, m.previousSample
	m.mu.Unlock()
	m.ticks++
	if scanned {
		m.refreshDetails()
	}
	m.record(now)
	m.evaluateAlerts(now)
	m.samples.Add(1)
	m.sampleNanos.Store(int64(time.Since(now)))
	m.api.Publish(now, scanned)
}

// readProcesses reads either the whole process table or only the busiest processes. It reports
// whether it read the whole table.
func (m *Monitor) readProcesses(now time.Time) bool {
	seconds := float64(now.UnixNano()) / 1e9
	// The first two ticks both scan, because a process's CPU usage is the difference of two readings.
	if m.ticks >= 2 && m.ticks < m.nextScan {
		m.processes.Refresh(seconds)
		return false
	}
	started := time.Now()
	if err := m.processes.Scan(seconds); err != nil {
		m.cfg.Logger.Debug("could not read the process table", "component", "monitor", "err", err)
	}
	every := max(scanEvery, int(time.Since(started)*scanCostFactor/time.Second))
	m.nextScan = m.ticks - m.ticks%scanEvery + every
	return true
}

// record writes the newest second into the history.
func (m *Monitor) record(now time.Time) {
	if m.previousSample.Time.IsZero() {
		return
	}
	before, state := m.state.ClusterStates()
	machine := m.state.Machine()
	m.mu.RLock()
	hours := m.spaceHours
	m.mu.RUnlock()
	m.checkClock(now.Unix())
	share, known := m.traffic.percentOfUsual(m.history.Ring, now.Unix())
	if state.Time != m.lastRecorded {
		m.lastVerdict = m.state.Verdict(now).Word
	}
	m.rec.Begin(m.history.Ring, now.Unix())
	defer m.rec.End()
	// served.share is the basis of the uptime: 100 in each second in which the verdict is not Down.
	// It is left as a gap while the verdict is unknown or stale.
	hasVerdict := m.state.HasCluster && m.lastVerdict != "" && m.lastVerdict != cluster.Unknown
	if hasVerdict && now.Sub(state.Time) < maxPollInterval+pollTimeout {
		m.rec.Put(100*series.Bool(m.lastVerdict != cluster.Down), "served.share")
	}
	if known {
		m.rec.Put(m.traffic.usual, "requests.usual")
		m.rec.Put(share, "requests.of_usual")
	}
	host.Record(&m.rec, m.previousSample, m.sample)
	if count := m.processes.Count(); count > 0 {
		m.rec.Put(float64(count), "procs.count")
	}
	host.RecordSpaces(&m.rec, machine.Spaces, hours)
	host.RecordTemperatures(&m.rec, machine.Temperatures)
	m.self.record(&m.rec, m.processes, now)
	// The cluster is polled by another goroutine, and each of its states is recorded once. Keep
	// remembers the recorded values for Repeat.
	switch every := pollInterval(&state); {
	case state.Time != m.lastRecorded:
		m.rec.Keep(func() { cluster.Record(&m.rec, &before, &state) })
		m.lastRecorded = state.Time
	case every > time.Second && now.Sub(state.Time) < every+time.Second:
		// A large cluster is not polled every second. Repeat its values, except the counts of events.
		m.rec.Repeat("raft.leader_changes", "raft.failovers", "node.*.restarts")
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

// refreshDetails updates the processes, containers and warnings that the page shows.
func (m *Monitor) refreshDetails() {
	s := state.Slow{
		Processes: m.processes.Top(topProcesses), Count: m.processes.Count(),
		Containers: m.listContainers(), Warnings: m.collectWarnings(),
	}
	if m.state.SetSlow(s) && len(s.Warnings) > 0 {
		m.cfg.Logger.Info("some metrics of the host are missing", "component", "monitor", "missing", strings.Join(s.Warnings, "; "))
	}
}

// listContainers lists the containers. A container's name comes from the container engine if
// possible, otherwise from the pingd node that runs in it, and otherwise from its ID.
func (m *Monitor) listContainers() []state.Container {
	nodes := m.state.Cluster().Nodes
	m.mu.RLock()
	names := m.containerNames
	m.mu.RUnlock()
	var out []state.Container
	for i := range m.sample.Containers {
		c := &m.sample.Containers[i]
		known, ok := names[c.ID]
		// The engine's socket does not know LXC and systemd-nspawn containers, so do not ask it
		// about them.
		if !ok && c.Engine != "lxc" && c.Engine != "nspawn" {
			select {
			case m.unnamedContainer <- struct{}{}:
			default:
			}
		}
		container := state.Container{
			ID: host.ShortID(c.ID), Path: c.Path, Name: known.Name, Image: known.Image, Service: known.Service,
			Engine: c.Engine, CPULimit: c.CPULimit, MemLimit: c.MemoryLimit, OOMKills: c.OOMKills,
		}
		for j := range nodes {
			if n := &nodes[j]; n.Container == c.ID && c.ID != "" {
				container.Node, container.Roles = n.Name, n.Roles
			}
		}
		container.Name = cmp.Or(container.Name, container.Node, container.ID)
		out = append(out, container)
	}
	return out
}

// collectWarnings lists what the monitor cannot measure, store or deliver.
func (m *Monitor) collectWarnings() []string {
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
	defer m.reportProblems(now)
	if len(changes) == 0 {
		if m.ticks%scanEvery == 0 || m.ticks == 1 {
			m.state.SetAlerts(m.alerts.Active()) // refresh the values, or publish the restored alerts
			m.updatePastProblems(now)
		}
		return
	}
	m.state.SetAlerts(m.alerts.Active())
	m.updatePastProblems(now)
	m.history.SaveState(now.Unix(), stateAlerts, m.alerts.Save(now.Unix()))
	m.recordEvents(m.state.Events.Add(alertEvents(changes, now)))
}

// updatePastProblems updates the log of resolved problems and saves it if necessary.
func (m *Monitor) updatePastProblems(now time.Time) {
	if m.state.Past.OpenCount() == 0 && !m.state.HasAlerts() {
		return
	}
	if m.state.Past.Update(m.state.Problems(now), now.Unix()) {
		m.savePast(now)
	}
}

func (m *Monitor) savePast(now time.Time) {
	m.history.SaveState(now.Unix(), statePast, m.state.Past.Save())
}

// alertEvents returns an event for each changed alert.
func alertEvents(changes []alert.Change, now time.Time) []cluster.Event {
	var events []cluster.Event
	for i := range changes {
		c := &changes[i]
		e := cluster.Event{Time: now.UTC(), Kind: "alert", Subject: c.Rule, Severity: cluster.Warn, Text: c.Text()}
		switch {
		case c.Severity == alert.Clear && c.Gone:
			e.Severity, e.Text = cluster.Info, "no more data: "+c.Text()
		case c.Severity == alert.Clear:
			e.Severity, e.Text = cluster.Good, "cleared: "+c.Text()
		case c.Severity == alert.Crit:
			e.Severity = cluster.Bad
		}
		events = append(events, e)
	}
	return events
}

// trafficBaseline compares the current request rate with the usual rate.
type trafficBaseline struct {
	usual      float64 // requests per second during the previous hour
	measuredAt int64   // when usual was measured
}

const (
	usualSpan  = 3600 // the seconds that define the usual rate
	recentSpan = 120  // the seconds that define the current rate
	usualEvery = 30   // seconds between two measurements
)

// percentOfUsual returns the request rate of the last two minutes as a percentage of the usual
// rate, or false if the usual rate is not known yet. The usual rate is frozen while traffic is
// below a tenth of it, so that an outage does not become the new normal.
func (b *trafficBaseline) percentOfUsual(ring *history.Ring, now int64) (float64, bool) {
	recent := ring.Stat("requests.rate", now-recentSpan, now)
	if recent.N == 0 {
		return 0, false
	}
	rate := recent.Sum / float64(recent.N)
	due := now-b.measuredAt >= usualEvery || now < b.measuredAt
	if due && rate >= b.usual/10 {
		b.measuredAt = now
		before := ring.Stat("requests.rate", now-usualSpan, now-recentSpan)
		b.usual = 0
		if before.N > usualSpan/4 {
			b.usual = before.Sum / float64(before.N)
		}
	}
	return series.Percent(rate, b.usual), b.usual > 0
}

// selfUsage measures the CPU and memory that this process uses.
type selfUsage struct {
	last       host.Usage
	measuredAt time.Time
	cpuPercent float64
}

// selfEvery is the time between two measurements.
const selfEvery = 5 * time.Second

// record records the usage in every second, but measures it only every selfEvery.
func (s *selfUsage) record(r *series.Recorder, processes host.ProcessReader, now time.Time) {
	span := now.Sub(s.measuredAt)
	if span < selfEvery && !s.measuredAt.IsZero() {
		r.Put(s.cpuPercent, "self.cpu")
		r.Put(s.last.Memory, "self.memory")
		return
	}
	usage, ok := processes.OwnUsage(float64(now.UnixNano()) / 1e9)
	if !ok {
		return
	}
	elapsed := usage.ReadAt - s.last.ReadAt
	if !s.measuredAt.IsZero() && elapsed > 0 && usage.CPUSeconds >= s.last.CPUSeconds {
		s.cpuPercent = 100 * (usage.CPUSeconds - s.last.CPUSeconds) / elapsed
	}
	s.last, s.measuredAt = usage, now
	r.Put(s.cpuPercent, "self.cpu")
	r.Put(usage.Memory, "self.memory")
}

// encodeJSON is json.Marshal for values that cannot fail.
func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	return b
}
