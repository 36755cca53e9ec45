package demo

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"pingd/monitor/cluster"
)

// The script of failures, in seconds since the start of the cluster. The other numbers in this file
// are arbitrary, and are chosen to look plausible on the page.
const (
	counterFailsAt     = 100
	counterReturnsAt   = 145
	leaderDiesAt       = 200
	newLeaderAt        = 202
	oldLeaderReturnsAt = 214
)

// Cluster is a simulated cluster. Create it with New. It is safe for concurrent use.
type Cluster struct {
	mu     sync.Mutex
	start  time.Time
	state  cluster.State
	bounds []float64 // the bucket bounds of all latency histograms
	rand   *rand.Rand

	dead    map[string]bool // set by SetDead
	leader  string          // set by SetLeader
	last    time.Time       // the time that was last passed to AdvanceTo
	elapsed float64         // by how many seconds that call advanced the cluster
}

// New returns a cluster that starts at the given time. After 100 s, a counter fails for 45 s. After
// 200 s, the leader dies; a new leader is elected 2 s later, and the old leader returns 12 s after
// that.
func New(start time.Time) *Cluster {
	c := &Cluster{start: start, rand: rand.New(rand.NewPCG(7, 7)), dead: map[string]bool{}}
	for b := 0.0002; b < 5; b *= 1.6 {
		c.bounds = append(c.bounds, b)
	}
	at := start.Add(-3 * time.Hour)
	c.state = cluster.State{Name: "demo", Leader: "h2", Term: 7, Quorum: 2}
	for i := 1; i <= 3; i++ {
		name, host := fmt.Sprintf("h%d", i), fmt.Sprintf("10.0.0.%d", i)
		c.state.Members = append(c.state.Members, name)
		c.state.Nodes = append(c.state.Nodes, cluster.Node{
			Name: name, Roles: []string{"store", "proxy", "counter", "sentinel", "monitor"},
			Admin: host + ":19999", Alive: true, Started: at, Version: "demo",
		})
		c.state.Stores = append(c.state.Stores, cluster.Store{
			Name: name, Addr: host + ":6379", State: "follower", Alive: true, Voter: true,
			Term: 7, Commit: 90211, Applied: 90211, Keys: 12044, Clients: 9 + i, Bytes: 41 << 20, DiskBytes: 120 << 20,
			Fsync: c.newLatency(),
		})
		c.state.Counters = append(c.state.Counters, cluster.Counter{Name: name, Addr: host + ":8000", Alive: true})
	}
	for i := 1; i <= 2; i++ {
		p := cluster.Proxy{Name: fmt.Sprintf("h%d", i), Addr: fmt.Sprintf("10.0.0.%d:8080", i), Alive: true, MaxConn: 2000, Latency: c.newLatency()}
		for j := 1; j <= 3; j++ {
			p.Backends = append(p.Backends, cluster.Backend{
				Name: fmt.Sprintf("h%d", j), Addr: fmt.Sprintf("10.0.0.%d:8000", j), State: "UP", Weight: 1,
				Check: "L7OK 200", CheckMS: 0.8, LastChange: at, Limit: 400, Latency: c.newLatency(),
			})
		}
		c.state.Proxies = append(c.state.Proxies, p)
	}
	return c
}

func (c *Cluster) newLatency() cluster.Latency {
	return cluster.Latency{Bounds: c.bounds, Counts: make([]uint64, len(c.bounds)+1)}
}

// Change calls fn to modify the cluster.
func (c *Cluster) Change(fn func(*cluster.State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn(&c.state)
}

// SetDead kills a node, or starts it again.
func (c *Cluster) SetDead(node string, dead bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dead[node] = dead
}

// SetLeader makes a node the leader in a new term.
func (c *Cluster) SetLeader(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = node
}

// State returns the current state, as monitor.Config.Cluster does.
func (c *Cluster) State(context.Context) (cluster.State, error) { return c.AdvanceTo(time.Now()), nil }

// AdvanceTo advances the cluster to time t and returns its state.
func (c *Cluster) AdvanceTo(t time.Time) cluster.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := t.Sub(c.start).Seconds()
	c.elapsed = 1
	if !c.last.IsZero() {
		c.elapsed = min(max(t.Sub(c.last).Seconds(), 0), 60)
	}
	c.state.Time, c.last = t, t
	failing := age > counterFailsAt && age < counterReturnsAt // the counter on h3 is down
	leader := "h2"
	switch {
	case c.leader != "":
		leader = c.leader
	case age > leaderDiesAt && age < newLeaderAt:
		leader = ""
	case age >= newLeaderAt:
		leader = "h1"
	}
	if leader != "" && leader != c.state.Leader {
		c.state.Term++
	}
	c.state.Leader = leader
	for i := range c.state.Nodes {
		n := &c.state.Nodes[i]
		n.Alive = !c.dead[n.Name]
		if n.Alive {
			n.LastSeen, n.Error = t, ""
		} else {
			n.Error = "connection refused"
		}
	}
	for i := range c.state.Counters {
		n := &c.state.Counters[i]
		n.Alive = !c.dead[n.Name] && !(failing && n.Name == "h3")
		if n.Alive {
			n.LastSeen = t
		}
	}
	c.simulateTraffic(t, failing, leader != "")
	c.simulateStores(t, age, leader)
	c.simulateHosts(t)
	return cloneState(c.state)
}

func (c *Cluster) simulateTraffic(t time.Time, failing, hasLeader bool) {
	for i := range c.state.Proxies {
		p := &c.state.Proxies[i]
		p.Alive = !c.dead[p.Name]
		if !p.Alive {
			continue
		}
		p.LastSeen = t
		load := uint64(6000 + 900*math.Sin(float64(t.Unix())/25) + 300*c.rand.Float64())
		if !hasLeader {
			load /= 12
		}
		load = uint64(float64(load) * c.elapsed)
		p.Connections = 40 + c.rand.IntN(20)
		for j := range p.Backends {
			down := (failing && j == 2) || c.dead[p.Backends[j].Name] // backend 2 is h3
			c.simulateBackend(p, &p.Backends[j], j, load/3, t, down, hasLeader)
		}
	}
}

// simulateBackend updates the state of b, which is backend number j of proxy p, and adds n requests
// unless it is down.
func (c *Cluster) simulateBackend(p *cluster.Proxy, b *cluster.Backend, j int, n uint64, t time.Time, down, hasLeader bool) {
	// Switch between UP and DOWN, but leave a state that was set with Change, such as DRAIN.
	if down != (b.State == "DOWN") && (b.State == "UP" || b.State == "DOWN") {
		b.LastChange = t
		b.State, b.Check = "UP", "L7OK 200"
		if down {
			b.State, b.Check = "DOWN", "L4CON"
			b.ChecksFail += 5
		}
	}
	if b.State == "DOWN" {
		b.DowntimeSec += c.elapsed
		b.Current = 0
		b.ConnErrors++
		return
	}
	b.Requests += n
	b.Codes[1] += n // 2xx
	b.BytesIn += 80 * n
	b.BytesOut += 210 * n
	b.Current, b.Max = 6+c.rand.IntN(8), 31
	c.addDurations(&b.Latency, n, 0.0009+0.0002*float64(j))
	p.Requests += n
	p.Codes[1] += n
	p.BytesIn += 80 * n
	p.BytesOut += 210 * n
	if c.rand.IntN(90) == 0 || !hasLeader {
		p.Errors++
		p.Codes[4]++ // 5xx
		p.Retries += 2
		b.Retries++
	}
	c.addDurations(&p.Latency, n, 0.0011+0.0002*float64(j))
	if j < len(c.state.Counters) {
		c.state.Counters[j].Visits += n
		c.state.Counters[j].Batches += n / 9
	}
}

// addDurations adds about n log-normally distributed durations with the given median in seconds.
func (c *Cluster) addDurations(l *cluster.Latency, n uint64, median float64) {
	for range 30 {
		v := median * math.Exp(0.55*c.rand.NormFloat64())
		i := 0
		for i < len(c.bounds) && v > c.bounds[i] {
			i++
		}
		l.Counts[i] += n/30 + 1
	}
}

func (c *Cluster) simulateStores(t time.Time, age float64, leader string) {
	var newestCommit uint64
	for i := range c.state.Stores {
		s := &c.state.Stores[i]
		s.Alive = !c.dead[s.Name] && !(s.Name == "h2" && age > leaderDiesAt && age < oldLeaderReturnsAt)
		if !s.Alive {
			s.State = "down"
			continue
		}
		n := uint64((1300 + 100*c.rand.Float64()) * c.elapsed)
		if leader == "" {
			n = 0
		}
		s.LastSeen = t
		s.State, s.Term = "follower", c.state.Term
		s.LastContactMS = 20 + 30*c.rand.Float64()
		if s.Name == leader {
			s.State, s.LastContactMS = "leader", 0
		}
		s.Commit += n
		s.Commands += 9 * n
		c.addDurations(&s.Fsync, n, 0.0008)
		newestCommit = max(newestCommit, s.Commit)
	}
	for i := range c.state.Stores {
		if s := &c.state.Stores[i]; s.Alive {
			s.Lag = 0
			if s.Name == "h3" {
				s.Lag = uint64(c.rand.IntN(40))
			}
			s.Commit, s.Last, s.Applied = newestCommit, newestCommit, newestCommit-s.Lag
		}
	}
}

func (c *Cluster) simulateHosts(t time.Time) {
	c.state.Hosts = c.state.Hosts[:0]
	for i := range c.state.Nodes {
		n := &c.state.Nodes[i]
		c.state.Hosts = append(c.state.Hosts, cluster.Host{
			Name: n.Name, Time: t, Alive: n.Alive, Cores: 4,
			CPU: 0.3 + 0.1*float64(i) + 0.1*c.rand.Float64(), Iowait: 0.03 * c.rand.Float64(), Steal: 0.01,
			Load1: 1.2 + c.rand.Float64(), Memory: 5 << 30, MemoryMax: 16 << 30,
			PSICPU: 0.03, PSIIO: 0.02 * c.rand.Float64(), DiskUtil: 0.2 + 0.1*c.rand.Float64(), DiskAwait: 0.9, Space: 0.41 + 0.12*float64(i),
			Rx: 9e6 + 1e6*c.rand.Float64(), Tx: 1.2e7, Retrans: 0.0004,
		})
	}
}

// cloneState returns a copy of s that later calls of AdvanceTo do not modify.
func cloneState(s cluster.State) cluster.State {
	latency := func(l *cluster.Latency) { l.Counts = slices.Clone(l.Counts) }
	s.Nodes, s.Hosts = slices.Clone(s.Nodes), slices.Clone(s.Hosts)
	s.Counters, s.Stores = slices.Clone(s.Counters), slices.Clone(s.Stores)
	for i := range s.Stores {
		latency(&s.Stores[i].Fsync)
	}
	s.Proxies = slices.Clone(s.Proxies)
	for i := range s.Proxies {
		p := &s.Proxies[i]
		latency(&p.Latency)
		p.Backends = slices.Clone(p.Backends)
		for j := range p.Backends {
			latency(&p.Backends[j].Latency)
		}
	}
	return s
}
