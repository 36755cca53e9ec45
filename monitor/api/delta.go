package api

import (
	"encoding/json"
	"hash/maphash"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/series"
	"pingd/monitor/state"
)

// This file implements the delta stream (?parts=1), which lets the page show a thousand backends
// over a slow connection.
//
// The stream starts with a small greeting: the verdict, the unhealthy components of the cluster
// (nodes, backends and so on) and the first few healthy components. The remaining history and
// components follow. After that, a component is sent at once when its health or configuration
// changes. Its counters change every second, so they are sent in rotation, a limited number of
// components in each tick.
const (
	// componentsPerTick is how many components have their counters sent in each tick.
	componentsPerTick = 100
	// These limit the healthy and the unhealthy components of each kind in the greeting.
	greetingHealthy, greetingUnhealthy = 12, 100
	// greetingEvents limits the events in the greeting.
	greetingEvents = 30
	// chartedBackends is how many backends the request chart shows by name (MAX_LINES in chart.js).
	chartedBackends     = 12
	maxAlertsPerProblem = 100
)

// greetingSeries lists the series for the page's header and tiles, which are drawn before the other
// series arrive.
var greetingSeries = []string{"requests.rate", "requests.error_share", "latency.p99", "raft.commits", "raft.has_leader", "cpu.busy", "mem.used", "net.rx", "disk.write"}

// clusterDelta holds the changes to the cluster's state.
type clusterDelta struct {
	// Top is the state without its lists.
	Top cluster.State `json:"top"`
	// Set holds the new and changed elements of each list, by the name of the list. The list
	// "servers/P" holds the backends of proxy P, each encoded as an array (see encodeBackend).
	Set map[string][]json.RawMessage `json:"set"`
	// Gone holds the list name and the element name of each element that was removed.
	Gone [][2]string `json:"gone,omitempty"`
}

// alertsUpdate holds the problems, alerts and silences. It is sent only when it changes.
type alertsUpdate struct {
	Problems []cluster.Problem `json:"problems"`
	Alerts   []cluster.Alert   `json:"alerts"`
	Silences []alert.Silence   `json:"silences"`
}

// deltaState is the state in a message of the delta stream.
type deltaState struct {
	Verdict *cluster.Verdict `json:"verdict,omitempty"`
	// an alertsUpdate
	Raised json.RawMessage `json:"raised,omitempty"`
	Parts  clusterDelta    `json:"parts"`
	Events []cluster.Event `json:"events,omitempty"`
}

// deltaPublisher publishes the delta stream. The mutex guards all fields after it.
type deltaPublisher struct {
	hub hub // broadcasts a message to all viewers, which are the open pages

	mu         sync.Mutex
	base       cluster.State     // the state that the pages already have
	nextTurn   int               // the position at which the rotation continues
	sent       map[string]uint64 // hashes of the components as last sent, by list and name
	lastAlerts string            // the alertsUpdate that was sent last
	seed       maphash.Seed

	gen    uint64    // the history's generation when names was built
	names  []string  // the series whose values each tick carries
	latest []float32 // the buffer for those values
}

// componentKind says how to compare and encode one kind of component.
type componentKind[T any] struct {
	name func(*T) string
	// healthy reports whether a component needs no attention, and sameHealth reports whether its
	// health and configuration are unchanged. Both are nil for kinds that have so few components
	// that all of them are checked in every tick.
	healthy    func(*T) bool
	sameHealth func(a, b *T) bool
	encode     func(*deltaBuilder, *T) []byte
}

var (
	nodeKind = componentKind[cluster.Node]{
		name:    func(n *cluster.Node) string { return n.Name },
		healthy: func(n *cluster.Node) bool { return n.Alive },
		sameHealth: func(a, b *cluster.Node) bool {
			return a.Alive == b.Alive && a.Left.Equal(b.Left) && a.Started.Equal(b.Started) && a.Version == b.Version && a.Admin == b.Admin
		},
		encode: func(_ *deltaBuilder, n *cluster.Node) []byte {
			c := *n
			if c.Alive {
				c.LastSeen = time.Time{} // otherwise the node would change every second
			}
			return mustJSON(c)
		},
	}
	counterKind = componentKind[cluster.Counter]{
		name:       func(n *cluster.Counter) string { return n.Name },
		healthy:    func(n *cluster.Counter) bool { return n.Alive },
		sameHealth: func(a, b *cluster.Counter) bool { return a.Alive == b.Alive && a.Addr == b.Addr },
		encode: func(_ *deltaBuilder, n *cluster.Counter) []byte {
			return mustJSON(cluster.Counter{Name: n.Name, Addr: n.Addr, Alive: n.Alive, Draining: n.Draining})
		},
	}
	hostKind = componentKind[cluster.Host]{
		name:       func(h *cluster.Host) string { return h.Name },
		healthy:    func(h *cluster.Host) bool { return h.Alive },
		sameHealth: func(a, b *cluster.Host) bool { return a.Alive == b.Alive },
		encode: func(_ *deltaBuilder, h *cluster.Host) []byte {
			c := *h
			c.Time = time.Time{}
			return mustJSON(c)
		},
	}
	storeKind = componentKind[cluster.Store]{
		name: func(s *cluster.Store) string { return s.Name },
		encode: func(_ *deltaBuilder, s *cluster.Store) []byte {
			c := *s
			c.Fsync = c.Fsync.WithoutBuckets()
			if c.Alive {
				c.LastSeen = time.Time{}
			}
			return mustJSON(c)
		},
	}
	proxyKind = componentKind[cluster.Proxy]{
		name: func(p *cluster.Proxy) string { return p.Name },
		encode: func(_ *deltaBuilder, p *cluster.Proxy) []byte {
			c := *p
			c.Latency, c.Backends = c.Latency.WithoutBuckets(), nil
			if c.Alive {
				c.LastSeen = time.Time{}
			}
			return mustJSON(c)
		},
	}
	backendKind = componentKind[cluster.Backend]{
		name:    func(b *cluster.Backend) string { return b.Name },
		healthy: func(b *cluster.Backend) bool { return b.State == "UP" },
		sameHealth: func(a, b *cluster.Backend) bool {
			return a.State == b.State && a.Addr == b.Addr && a.Weight == b.Weight && a.Limit == b.Limit && a.Check == b.Check
		},
		encode: (*deltaBuilder).encodeBackend,
	}
)

// encodeBackend encodes a backend as a JSON array. BACKEND_COLUMNS in data.js names the columns.
// The last columns are the newest values of the backend's series, which cover all proxies.
func (d *deltaBuilder) encodeBackend(b *cluster.Backend) []byte {
	row := append(d.row[:0], '[')
	for _, text := range [...]string{b.Name, b.Addr, b.State, b.Check} {
		row = append(append(row, mustJSON(text)...), ',')
	}
	changed := int64(0)
	if !b.LastChange.IsZero() {
		changed = b.LastChange.Unix()
	}
	// Codes[1], Codes[3] and Codes[4] count the 2xx, 4xx and 5xx responses.
	for _, n := range [...]int64{
		changed, int64(b.Weight), int64(b.Current), int64(b.Max), int64(b.Limit), int64(b.Queue), int64(b.Codes[1]), int64(b.Codes[3]), int64(b.Codes[4]), //nolint:gosec // counters stay below 2^63
		int64(b.ConnErrors), int64(b.RespErrors), int64(b.Retries), int64(b.Redispatch), int64(b.BytesIn), int64(b.BytesOut), int64(b.DowntimeSec), //nolint:gosec // the same
	} {
		row = append(strconv.AppendInt(row, n, 10), ',')
	}
	row = appendValue(row, float32(b.CheckMS))
	d.names = d.names[:0]
	for _, s := range [...]string{".requests", ".error_share", ".p50", ".p99"} {
		d.names = append(d.names, "backend."+b.Name+s)
	}
	d.values = d.ring.Latest(d.names, d.values[:0])
	for _, v := range d.values {
		row = appendValue(append(row, ','), v)
	}
	d.row = append(row, ']')
	return slices.Clone(d.row)
}

// deltaBuilder goes through the components of the cluster and collects those that must be sent.
type deltaBuilder struct {
	clusterDelta
	greeting bool              // the delta is for the first message of a stream
	from, to int               // the positions whose turn it is, counted across all kinds
	position int               // the position of the next component
	sent     map[string]uint64 // see deltaPublisher.sent; nil while a new viewer is greeted
	seed     maphash.Seed

	ring   *history.Ring
	row    []byte
	names  []string
	values []float32
}

// addCluster adds the differences between two states, and the components whose turn it is.
func (d *deltaBuilder) addCluster(old, next *cluster.State) {
	d.Set = map[string][]json.RawMessage{}
	d.Top = *next
	d.Top.Nodes, d.Top.Proxies, d.Top.Counters = nil, nil, nil
	d.Top.Stores, d.Top.Hosts, d.Top.Alerts = nil, nil, nil
	addComponents(d, "stores", old.Stores, next.Stores, &storeKind)
	addComponents(d, "proxies", old.Proxies, next.Proxies, &proxyKind)
	addComponents(d, "nodes", old.Nodes, next.Nodes, &nodeKind)
	addComponents(d, "hosts", old.Hosts, next.Hosts, &hostKind)
	addComponents(d, "counters", old.Counters, next.Counters, &counterKind)
	for i := range next.Proxies {
		p := &next.Proxies[i]
		var before []cluster.Backend
		if o := series.Find(old.Proxies, i, p.Name, proxyKind.name); o != nil {
			before = o.Backends
		}
		addComponents(d, "servers/"+p.Name, before, p.Backends, &backendKind)
	}
}

// addComponents adds the components of one list whose health has changed or whose turn it is, and
// records the components that are gone. A component that is only due is left out if its encoding is
// the same as when it was last sent. series.Find looks up a component by name, and tries the index
// i first.
func addComponents[T any](d *deltaBuilder, list string, old, next []T, kind *componentKind[T]) {
	unhealthy := 0
	for i := range next {
		n := &next[i]
		changed := false // its health or configuration has changed
		switch {
		case kind.sameHealth == nil: // always due; see below
		case d.greeting && i >= greetingHealthy:
			changed = !kind.healthy(n) && unhealthy < greetingUnhealthy
			if changed {
				unhealthy++
			}
		case d.greeting:
			changed = true
		default:
			o := series.Find(old, i, kind.name(n), kind.name)
			changed = o == nil || (o != n && !kind.sameHealth(o, n))
		}
		due := kind.sameHealth == nil
		if !due {
			due = d.position >= d.from && d.position < d.to
			d.position++
		}
		if !due && !changed {
			continue
		}
		text := kind.encode(d, n)
		if d.sent != nil {
			key, sum := list+"\x00"+kind.name(n), maphash.Bytes(d.seed, text)
			if d.sent[key] == sum && !changed {
				continue
			}
			d.sent[key] = sum
		}
		d.Set[list] = append(d.Set[list], text)
	}
	for i := range old {
		if name := kind.name(&old[i]); series.Find(next, i, name, kind.name) == nil {
			d.Gone = append(d.Gone, [2]string{list, name})
			delete(d.sent, list+"\x00"+name)
		}
	}
}

// encodeAlerts returns the current alertsUpdate as JSON.
func encodeAlerts(st *state.State, now time.Time) json.RawMessage {
	r := alertsUpdate{Problems: notNil(st.Problems(now)), Silences: st.Silences(now)}
	keep := map[string]bool{}
	for i := range r.Problems {
		p := &r.Problems[i]
		p.Keys = p.Keys[:min(len(p.Keys), maxAlertsPerProblem)]
		for _, k := range p.Keys {
			keep[k] = true
		}
	}
	r.Alerts = slices.DeleteFunc(st.Alerts(now), func(a cluster.Alert) bool { return !keep[a.Key()] })
	return mustJSON(r)
}

// nextDelta returns the changes since the last call, for all pages. The caller must hold p.mu.
func (p *deltaPublisher) nextDelta(st *state.State, now time.Time, events []cluster.Event) deltaState {
	c, v := st.Cluster(), st.Verdict(now)
	out := deltaState{Verdict: &v, Events: events}
	if r := encodeAlerts(st, now); string(r) != p.lastAlerts {
		p.lastAlerts, out.Raised = string(r), r
	}
	d := deltaBuilder{from: p.nextTurn, to: p.nextTurn + componentsPerTick, sent: p.sent, seed: p.seed, ring: st.History.Ring}
	d.addCluster(&p.base, &c)
	// A message with events comes between two ticks and does not advance the rotation.
	if len(events) == 0 {
		p.nextTurn = d.to
	}
	if p.nextTurn >= d.position {
		p.nextTurn = 0
	}
	p.base, out.Parts = c, d.clusterDelta
	return out
}

// deltaTick is the message that the delta stream sends every second.
type deltaTick struct {
	T       int64          `json:"t"`               // unix second
	Names   []string       `json:"names,omitempty"` // if they have changed
	V       values         `json:"v"`               // the newest value of each series, in the order of the names
	State   deltaState     `json:"state"`
	Details *state.Details `json:"details,omitempty"`
}

// publish sends a tick to all viewers.
func (p *deltaPublisher) publish(st *state.State, now time.Time, withDetails bool) {
	if p.hub.count() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	ring := st.History.Ring
	t := deltaTick{T: now.Unix()}
	if gen := ring.Generation(); gen != p.gen {
		p.gen, p.names = gen, shownNames(ring.Names())
		t.Names = p.names
	}
	p.latest = ring.Latest(p.names, p.latest[:0])
	t.V, t.State = p.latest, p.nextDelta(st, now, nil)
	if withDetails {
		d := shownDetails(st)
		t.Details = &d
	}
	p.hub.send(appendEvent(nil, "tick", "", mustJSON(t)))
}

// publishEvents sends events, and the changes that caused them, without waiting for the next tick.
func (p *deltaPublisher) publishEvents(st *state.State, events []cluster.Event) {
	if p.hub.count() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hub.send(appendEvent(nil, "news", "", mustJSON(p.nextDelta(st, time.Now(), events))))
}

// addViewer prepares the stream for a new viewer, and returns the state to which the following
// deltas refer. It forgets what has been sent, so that every component is sent again on its next
// turn: the new viewer may have received it at a different time than the other viewers.
func (p *deltaPublisher) addViewer(st *state.State, v *viewer) cluster.State {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(v.queue) > 0 {
		<-v.queue // the greeting supersedes these messages
	}
	if p.hub.count() <= 1 {
		p.base, p.nextTurn = st.Cluster(), 0
	}
	p.sent = map[string]uint64{}
	p.lastAlerts = ""
	p.gen = 0
	return p.base
}

// deltaGreeting is the first message of a delta stream. It holds everything that the header, the
// tiles and the map need.
type deltaGreeting struct {
	Names   []string      `json:"names"`
	Count   int           `json:"series"` // the number of series that the monitor has
	Newest  int64         `json:"newest"` // the newest unix second in the history
	Span    int64         `json:"span"`   // the seconds of history in memory
	Reach   int64         `json:"reach"`  // the seconds of history in all
	State   deltaState    `json:"state"`
	Details state.Details `json:"details"`
	Uptime  []Uptime      `json:"uptime"`
	Fill    Series        `json:"fill"` // the recent history of greetingSeries
}

// deltaBacklog is the second message. It holds the older events and the remaining series.
type deltaBacklog struct {
	Rules  []string        `json:"rules"`
	Events []cluster.Event `json:"events"`
	Fill   Series          `json:"fill"`
}

// deltaGreetings returns a function that yields the opening messages of a delta stream, in the
// order in which the page needs them, and then nil.
func (s *Server) deltaGreetings(r *http.Request, v *viewer) func() []byte {
	st, h := s.state, s.state.History
	var c cluster.State
	var events []cluster.Event
	from, count := 0, 0 // the position of the next component to send, and the number of components
	nextComponents := func() []byte {
		if from >= count {
			return nil
		}
		d := deltaBuilder{from: from, to: from + componentsPerTick, ring: h.Ring}
		d.addCluster(&c, &c)
		from = d.to
		return appendEvent(nil, "news", "", mustJSON(deltaState{Parts: d.clusterDelta}))
	}
	backlog := func() []byte {
		m := deltaBacklog{Rules: s.cfg.Rules, Events: events[:max(len(events)-greetingEvents, 0)], Fill: s.recentHistory(r, queryList(r, "fill"))}
		for _, name := range greetingSeries {
			delete(m.Fill.Avg, name)
		}
		return appendEvent(nil, "rest", "", mustJSON(m))
	}
	hello := func() []byte {
		c = s.deltas.addViewer(st, v)
		now := time.Now()
		verdict := st.Verdict(now)
		d := deltaBuilder{greeting: true, ring: h.Ring}
		d.addCluster(&cluster.State{}, &c)
		count = d.position
		events = st.Events.Newest(maxEvents)
		_, newest := h.Bounds()
		names := h.Names()
		return appendEvent([]byte("retry: 1000\n"), "hello", "", mustJSON(deltaGreeting{
			Names: shownNames(names), Count: len(names), Newest: newest, Span: h.Span(), Reach: h.Reach(), Details: shownDetails(st), Uptime: s.uptimes.get(h, now),
			State: deltaState{Verdict: &verdict, Raised: encodeAlerts(st, now), Parts: d.clusterDelta, Events: events[max(len(events)-greetingEvents, 0):]},
			Fill:  s.recentHistory(r, greetingSeries),
		}))
	}
	steps := []func() []byte{hello, backlog}
	return func() []byte {
		if len(steps) == 0 {
			return nextComponents()
		}
		next := steps[0]
		steps = steps[1:]
		return next()
	}
}

// shownDetails returns only the details that the page shows.
func shownDetails(st *state.State) state.Details {
	d := st.Details()
	d.Interfaces, d.Monitor = nil, nil
	d.Processes = d.Processes[:min(len(d.Processes), 16)]
	return d
}

// shownNames returns the series that the page shows. For most backends the page needs no series,
// because encodeBackend includes their newest values.
func shownNames(all []string) []string {
	var out, backends []string
	for _, name := range all {
		family, rest, _ := strings.Cut(name, ".")
		switch family {
		case "backend":
			if strings.HasSuffix(name, ".requests") {
				backends = append(backends, name)
			}
			continue
		case "net", "disk":
			if strings.Contains(rest, ".") { // a single device, not the total
				continue
			}
		case "host":
			if !strings.HasSuffix(name, ".cpu") {
				continue
			}
		case "node", "certificate", "heat", "served", "vip", "clock", "conntrack", "fd":
			continue
		}
		out = append(out, name)
	}
	slices.SortStableFunc(backends, func(a, b string) int { // shorter names first, so that b2 precedes b10
		if len(a) != len(b) {
			return len(a) - len(b)
		}
		return strings.Compare(a, b)
	})
	return append(out, backends[:min(len(backends), chartedBackends)]...)
}
