package proxy

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("pingd_proxy_"+name, help, labels, nil)
}

var (
	descRequests     = desc("requests_total", "Responses sent to clients, by service, backend and class; backend \"none\" for those of the proxy itself.", "service", "backend", "code")
	descDuration     = desc("request_duration_seconds", "Time from the first byte of a request to the last of its response.")
	descAnswer       = desc("backend_response_seconds", "Time from a request on a connection of the backend to the head of its response.", "service", "backend")
	descUp           = desc("backend_up", "Whether the backend may get traffic.", "service", "backend")
	descActive       = desc("backend_connections", "Requests in flight.", "service", "backend")
	descChecksFailed = desc("backend_checks_failed_total", "Checks that failed.", "service", "backend")
	descErrors       = desc("backend_errors_total", "Attempts that failed, by class.", "service", "backend", "class")
	descRetries      = desc("retries_total", "Requests sent again because this backend failed.", "service", "backend")
	descRedispatches = desc("redispatches_total", "Of those, the ones that went to another backend.", "service", "backend")
	descBytes        = desc("bytes_total", "Body bytes, in from clients and out to them.", "service", "backend", "direction")
	descConnections  = desc("connections", "Open client connections; each further request of one of HTTP/2 counts as another.")
	descMaximum      = desc("connections_max", "Most client connections open at once.")
	descLimit        = desc("connections_limit", "Client connections served at once at most; more wait to be accepted.")
	descAccepted     = desc("connections_total", "Client connections accepted.")
	descQueue        = desc("queue", "Requests waiting for a free slot.")
	descServiceQueue = desc("service_queue", "Requests waiting for a free slot of the service's servers.", "service")
	descHandshakes   = desc("tls_handshakes_total", "TLS handshakes, by result: new session, resumed or failed.", "result")
	descCertificate  = desc("certificate_expiry_timestamp_seconds", "When the certificate ends.", "name")
	descCompressed   = desc("compressed_total", "Responses by what became of their compression: compressed, or busy where as many as allowed were at work.", "result")
	descCompression  = desc("compression_bytes_total", "Body bytes of responses that were compressed, in before and out after.", "direction")
	descWeight       = desc("backend_weight", "Weight of the backend, 0 while it is drained.", "service", "backend")
)

// collector exports the proxy's existing counters, so that metrics cost nothing per
// request.
type collector struct{ p *Proxy }

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descRequests, descDuration, descAnswer, descLimit, descUp, descActive, descChecksFailed, descErrors, descRetries,
		descRedispatches, descBytes, descConnections, descMaximum, descAccepted, descQueue, descServiceQueue, descWeight, descHandshakes, descCertificate,
		descCompressed, descCompression,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), valid(labels)...)
	}
	gauge := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), valid(labels)...)
	}
	waiting := 0
	for _, s := range c.p.services {
		for _, m := range s.Set.Servers() {
			c.collectServer(s.Name, m, counter, gauge)
			ch <- histogram(descAnswer, &m.Answer, s.Name, m.Name())
		}
		n := s.Set.Waiting()
		waiting += n
		gauge(descServiceQueue, int64(n), s.Name)
	}
	stats := c.p.gate.Stats()
	for i := 1; i < len(classes); i++ {
		counter(descRequests, stats.Own[i], "none", "none", classes[i])
	}
	gauge(descConnections, stats.Connections)
	gauge(descMaximum, stats.Peak)
	counter(descAccepted, stats.Accepted)
	gauge(descQueue, int64(waiting))
	gauge(descLimit, stats.Limit)
	if s := c.p.secure; s != nil {
		n := c.p.perConn.SecureStats()
		counter(descHandshakes, n.Handshakes-n.Resumed, "new")
		counter(descHandshakes, n.Resumed, "resumed")
		counter(descHandshakes, n.Failed, "failed")
		seen := map[string]bool{}
		for _, info := range s.certs.List() {
			if name := strings.Join(info.Names[:min(len(info.Names), 1)], ""); !seen[name] {
				seen[name] = true
				gauge(descCertificate, info.Ends.Unix(), name)
			}
		}
	}
	if z := c.p.compressor; z != nil {
		n := z.Stats()
		counter(descCompressed, n.Responses, "compressed")
		counter(descCompressed, n.Passed, "busy")
		counter(descCompression, n.In, "in")
		counter(descCompression, n.Out, "out")
	}
	ch <- histogram(descDuration, &c.p.durations)
}

func histogram(d *prometheus.Desc, h *upstream.Histogram, labels ...string) prometheus.Metric {
	buckets, total := h.Counts().Cumulative()
	return prometheus.MustNewConstHistogram(d, total, h.Sum().Seconds(), buckets, valid(labels)...)
}

// valid replaces invalid UTF-8 in labels: a single bad name would make the whole export
// fail.
func valid(labels []string) []string {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD")
	}
	return labels
}

func (c collector) collectServer(service string, m *upstream.Server, counter, gauge func(*prometheus.Desc, int64, ...string)) {
	name, v := m.Name(), m.View()
	for i := 1; i < len(classes); i++ {
		counter(descRequests, m.Responses[i].Load(), service, name, classes[i])
	}
	row := BackendStatus{Service: service, Name: name, State: v.State.String(), Current: v.Active}
	c.p.addDirectStatus(&row)
	up := int64(0)
	if row.State == health.Up.String() {
		up = 1
	}
	gauge(descUp, up, service, name)
	gauge(descWeight, int64(v.Weight), service, name)
	gauge(descActive, row.Current, service, name)
	counter(descChecksFailed, m.ChecksFailed.Load(), service, name)
	counter(descErrors, m.ConnectErrors.Load(), service, name, "connect")
	counter(descErrors, m.Deaths.Load(), service, name, "died")
	counter(descErrors, m.Timeouts.Load(), service, name, "timeout")
	counter(descErrors, m.Invalid.Load(), service, name, "invalid")
	counter(descErrors, m.Truncated.Load(), service, name, "truncated")
	counter(descRetries, m.Retries.Load(), service, name)
	counter(descRedispatches, m.Redispatches.Load(), service, name)
	counter(descBytes, m.BytesIn.Load(), service, name, "in")
	counter(descBytes, m.BytesOut.Load(), service, name, "out")
}

// record records a finished request, for workers other than event loops.
func (p *Proxy) record(r *exchange.Record) {
	p.observe(r)
	p.history.Add(r)
	if p.accessLog != nil {
		p.accessLog.Add(r)
	}
}

func (p *Proxy) observe(r *exchange.Record) {
	if r.Status >= 200 { // excludes tunnels, which are open for hours, and clients that disconnected
		p.durations.Observe(r.Done.Sub(r.Start))
	}
}

// recorder records the requests of one event loop.
type recorder struct {
	p     *Proxy
	batch *accessBatch // nil: no access log
	ring  *requestHistory
}

func (p *Proxy) recorder() exchange.Recorder {
	r := recorder{p: p, ring: p.newHistory()}
	if p.accessLog != nil {
		r.batch = p.accessLog.NewBatch()
	}
	return r
}

func (r recorder) Record(rec *exchange.Record) {
	r.p.observe(rec)
	r.ring.Add(rec)
	if r.batch != nil {
		r.batch.Add(rec)
	}
}

func (r recorder) Flush() {
	if r.batch != nil {
		r.batch.Flush()
	}
}
