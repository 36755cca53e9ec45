package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/host"
	"pingd/monitor/state"

	"pingd/monitor/notify"
	"pingd/monitor/series"
)

// Monitor samples its host each second, polls the cluster, and serves the page and its
// API. Create it with New. It is safe for concurrent use; Run may be called once.
type Monitor struct {
	cfg     Config
	state   *state.State
	history *history.History
	api     *api.Server
	notify  *notify.Notifier
	roots   host.Roots
	engine  *host.ContainerEngine // nil when disabled

	readSpaces func(context.Context) ([]host.Space, error)

	// The fields below belong to the sampling goroutine.
	sampler        host.SampleReader  // reads the kernel's counters
	processes      host.ProcessReader // reads the process table
	rec            series.Recorder    // writes the values of each second to the history
	alerts         *alert.Engine
	previousSample *host.Sample
	spareSample    *host.Sample    // the buffer for the next sample
	lastRecorded   time.Time       // time of the newest cluster state in the history
	ticks          int             // ticks since the start
	nextScan       int             // tick of the next scan of the whole process table
	self           selfUsage       // the CPU and memory that this process uses
	traffic        trafficBaseline // the usual request rate
	lastVerdict    cluster.Word    // the verdict on the newest cluster state
	reporter       reporter        // decides which notifications to send

	outage outageDetector // belongs to the pollCluster goroutine

	samples          atomic.Uint64 // how many samples have been taken
	sampleNanos      atomic.Int64  // how long the last tick took
	unnamedContainer chan struct{} // signals a container without a name

	mu                 sync.RWMutex
	sample             *host.Sample                    // guarded by mu: Collect reads it
	containerNames     map[string]host.EngineContainer // guarded by mu: by container ID
	spaceHours         map[string]float64              // guarded by mu: hours until a file system is full, by mount point
	silences           map[string]alert.Silence        // guarded by mu: by ID; used only if Config.Silences is nil
	spaceProblem       string                          // guarded by mu: why the space on the host's disks is unknown
	notifiesForCluster bool                            // guarded by mu: this monitor sends notifications about the cluster
}

// New creates a Monitor and opens its history; Run starts it. The error lists every
// mistake in cfg.
func New(cfg Config) (*Monitor, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	roots := host.Roots{Proc: cfg.HostProc, Sys: cfg.HostSys, Root: cfg.HostRoot}
	readers := host.NewReaders(roots)
	m := &Monitor{
		cfg:        cfg,
		roots:      roots,
		readSpaces: readers.Spaces,
		sampler:    readers.Sampler,
		processes:  readers.Processes,
		alerts:     alert.New(cfg.Rules),
		notify:     notify.New(cfg.Name, cfg.Page, cfg.Logger, cfg.Channels...),
		sample:     &host.Sample{}, previousSample: &host.Sample{}, spareSample: &host.Sample{},
		unnamedContainer: make(chan struct{}, 1), silences: map[string]alert.Silence{},
	}
	if cfg.Engine != "off" {
		m.engine = host.NewContainerEngine(cfg.Engine)
	}
	m.history, err = history.Open(history.Config{Dir: cfg.Dir, Span: cfg.Span, Keep: cfg.Keep, Logger: cfg.Logger}, time.Now())
	if err != nil {
		return nil, err
	}
	if _, newest := m.history.Bounds(); newest > 0 {
		m.outage.historyEnd = time.Unix(newest, 0)
	}
	m.state = state.New(cfg.Name, cfg.Version, m.history, m.Status)
	m.state.HasCluster = cfg.Cluster != nil
	m.state.Actions = m.actions()
	m.restore()
	m.api = api.New(m.apiConfig())
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(m); err != nil {
			return nil, errors.Join(fmt.Errorf("register monitor metrics: %w", err), m.history.Close())
		}
	}
	return m, nil
}

func (m *Monitor) apiConfig() api.Config {
	c := api.Config{
		State: m.state, Hosts: m.cfg.Hosts, Authorize: m.cfg.Authorize, Peer: m.cfg.Peer, Dial: m.cfg.Dial, DialTLS: m.cfg.DialTLS,
		Sockets: m.roots.Sockets, Inspect: m.cfg.Inspect, Logger: m.cfg.Logger,
	}
	for _, r := range m.alerts.Rules() {
		c.Rules = append(c.Rules, r.String())
	}
	if m.cfg.Actions {
		c.Operator = pageActions{m}
	}
	return c
}

// restore loads events, alerts and silences from the history.
func (m *Monitor) restore() {
	var events []cluster.Event
	for _, text := range m.history.Events() {
		var e cluster.Event
		if json.Unmarshal(text, &e) == nil && e.ID > 0 {
			events = append(events, e)
		}
	}
	m.state.Events.Restore(events)
	if err := m.alerts.Restore(m.history.State(stateAlerts), time.Now().Unix()); err != nil {
		m.cfg.Logger.Warn("could not restore alert state", "component", "monitor", "err", err)
	}
	if err := m.state.Past.Restore(m.history.State(statePast)); err != nil {
		m.cfg.Logger.Warn("could not restore past alerts", "component", "monitor", "err", err)
	}
	var silences map[string]alert.Silence
	if json.Unmarshal(m.history.State(stateSilences), &silences) == nil && silences != nil {
		m.silences = silences
	}
	m.state.SetSilences(m.listSilences())
	m.state.SetAlerts(m.alerts.Active())
}

// These tags identify the state that the history keeps across restarts.
const (
	stateAlerts   byte = 'a'
	stateSilences byte = 's'
	statePast     byte = 'p'
)

// Run samples until ctx is canceled. It then closes all streams, writes the history to disk and
// closes the monitor.
func (m *Monitor) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { m.watchMachine(ctx) })
	wg.Go(func() { m.notify.Run(ctx) })
	if m.cfg.Cluster != nil {
		wg.Go(func() { m.pollCluster(ctx) })
	}
	if m.cfg.Heartbeat != "" {
		wg.Go(func() { m.sendHeartbeats(ctx) })
	}
	if m.cfg.Silences != nil {
		wg.Go(func() { m.watchSilences(ctx) })
	}
	if m.cfg.Notes != nil {
		wg.Go(func() { m.watchNotes(ctx) })
	}
	historyCtx, stopHistory := context.WithCancel(context.WithoutCancel(ctx))
	var writer sync.WaitGroup
	writer.Go(func() {
		if err := m.history.Run(historyCtx); err != nil {
			m.cfg.Logger.Warn("history stopped", "component", "monitor", "err", err)
		}
	})
	m.runSampler(ctx)
	m.api.Close()
	cancel()
	wg.Wait()
	stopHistory() // last, so that it writes everything that the other goroutines recorded
	writer.Wait()
	return m.Close()
}

// Close releases a Monitor that never ran; after Run it does nothing.
func (m *Monitor) Close() error {
	if m.cfg.Metrics != nil {
		m.cfg.Metrics.Unregister(m)
	}
	m.api.Close()
	m.sampler.Close()
	m.processes.Close()
	return m.history.Close()
}

// Handler serves the page and the API; see package api.
func (m *Monitor) Handler() http.Handler { return m.api.Handler() }

// Addrs returns no addresses, because the admin listener serves the monitor.
func (m *Monitor) Addrs() map[string]string { return map[string]string{} }

// recordEvents stores events and sends them to all open pages.
func (m *Monitor) recordEvents(events []cluster.Event) {
	for _, e := range events {
		if text, err := json.Marshal(e); err == nil {
			m.history.AddEvent(time.Now().Unix(), e.ID, text)
		}
	}
	m.api.PublishEvents(events)
}
