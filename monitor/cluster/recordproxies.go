package cluster

import (
	"slices"

	"pingd/monitor/series"
)

// traffic sums one second of requests, either for all proxies or for one backend.
type traffic struct {
	requests, errors, retries, redispatches float64    // per second
	in, out                                 float64    // bytes per second
	codes                                   [5]float64 // responses per second, indexed like Codes
	queue, connections                      float64
	latency                                 Latency
	up                                      bool // at least one proxy does not report the backend as down
}

// recordProxies records the series of each proxy, of each backend, and of all traffic together.
func recordProxies(r *series.Recorder, old, now *State) {
	if running, silent, _ := now.countProxies(); running+len(silent) > 0 {
		r.Put(float64(running), "proxies.alive")
	}
	if len(now.Proxies) == 0 {
		return
	}
	var all traffic
	backends := map[string]*traffic{}
	anyAlive := false
	for i := range now.Proxies {
		n := &now.Proxies[i]
		if !n.Alive {
			continue
		}
		anyAlive = true
		o := series.Find(old.Proxies, i, n.Name, func(p *Proxy) string { return p.Name })
		if o == nil {
			o = &Proxy{}
			*o = *n // a new proxy has no rates yet
		}
		dt := secondsBetween(old, now, o.LastSeen, n.LastSeen)
		requests := series.Rate(o.Requests, n.Requests, dt)
		r.Put(requests, "proxy", n.Name, "requests")
		r.Put(float64(n.Connections), "proxy", n.Name, "connections")
		if n.MaxConn > 0 {
			r.Put(series.Percent(float64(n.Connections), float64(n.MaxConn)), "proxy", n.Name, "connection_share")
		}
		for _, c := range n.Ending { // the certificates that expire soon
			r.Put(c.Ends.Sub(now.Time).Hours()/24, "certificate", c.Name, "days")
		}
		all.add(requests, o, n, dt)
		addBackends(backends, o.Backends, n.Backends, dt)
	}
	recordTraffic(r, &all)
	if anyAlive { // without a live proxy, the state of the backends is unknown
		recordBackends(r, backends)
	}
}

// add adds the traffic of one proxy between two of its states, which lie the given seconds apart.
func (t *traffic) add(requests float64, old, now *Proxy, seconds float64) {
	t.requests += requests
	t.errors += series.Rate(old.Errors, now.Errors, seconds)
	t.retries += series.Rate(old.Retries, now.Retries, seconds)
	t.redispatches += series.Rate(old.Redispatch, now.Redispatch, seconds)
	t.in += series.Rate(old.BytesIn, now.BytesIn, seconds)
	t.out += series.Rate(old.BytesOut, now.BytesOut, seconds)
	t.queue += float64(now.Queue)
	t.connections += float64(now.Connections)
	for i := range t.codes {
		t.codes[i] += series.Rate(old.Codes[i], now.Codes[i], seconds)
	}
	t.latency = now.Latency.Since(old.Latency).Plus(t.latency)
}

// addBackends adds the traffic of one proxy's backends to the totals in byName.
func addBackends(byName map[string]*traffic, old, now []Backend, seconds float64) {
	for i := range now {
		n := &now[i]
		t := byName[n.Name]
		if t == nil {
			t = &traffic{}
			byName[n.Name] = t
		}
		t.up = t.up || n.State != "DOWN"
		t.connections += float64(n.Current)
		t.queue += float64(n.Queue)
		o := series.Find(old, i, n.Name, func(b *Backend) string { return b.Name })
		if o == nil {
			continue
		}
		t.requests += series.Rate(o.Requests, n.Requests, seconds)
		t.retries += series.Rate(o.Retries, n.Retries, seconds)
		const serverErrors = 4 // the index of 5xx in Codes
		t.errors += series.Rate(o.ConnErrors+o.RespErrors+o.Codes[serverErrors], n.ConnErrors+n.RespErrors+n.Codes[serverErrors], seconds)
		// An unchanged histogram would add nothing, so skip the work.
		if len(n.Latency.Counts) == 0 || !slices.Equal(o.Latency.Counts, n.Latency.Counts) {
			t.latency = n.Latency.Since(o.Latency).Plus(t.latency)
		}
	}
}

func recordTraffic(r *series.Recorder, all *traffic) {
	r.Put(all.requests, "requests.rate")
	r.Put(all.errors, "requests.errors")
	r.Put(series.Percent(all.errors, all.requests), "requests.error_share")
	r.Put(all.retries, "requests.retries")
	r.Put(all.redispatches, "requests.redispatches")
	r.Put(all.in, "requests.in")
	r.Put(all.out, "requests.out")
	r.Put(all.queue, "requests.queue")
	r.Put(all.connections, "requests.connections")
	for i, name := range [...]string{"1xx", "2xx", "3xx", "4xx", "5xx"} {
		r.Put(all.codes[i], "requests", name)
	}
	recordLatency(r, all.latency, "latency")
}

func recordBackends(r *series.Recorder, all map[string]*traffic) {
	up := 0
	for name, b := range all {
		r.Put(b.requests, "backend", name, "requests")
		r.Put(b.errors, "backend", name, "errors")
		r.Put(series.Percent(b.errors, max(b.requests, b.errors)), "backend", name, "error_share")
		r.Put(b.connections, "backend", name, "current")
		r.Put(b.queue, "backend", name, "queue")
		r.Put(b.retries, "backend", name, "retries")
		r.Put(series.Bool(b.up), "backend", name, "up")
		recordLatency(r, b.latency, "backend", name)
		if b.up {
			up++
		}
	}
	r.Put(float64(up), "backends.up")
	r.Put(float64(len(all)-up), "backends.down")
}

// recordLatency records the percentiles of l. The names of the series begin with prefix, which has
// one or two parts.
func recordLatency(r *series.Recorder, l Latency, prefix ...string) {
	q, ok := l.Percentiles()
	if !ok {
		return
	}
	for i, name := range [...]string{"p50", "p95", "p99"} {
		switch len(prefix) {
		case 1:
			r.Put(q[i], prefix[0], name)
		case 2:
			r.Put(q[i], prefix[0], prefix[1], name)
		}
	}
}
