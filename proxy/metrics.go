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
	descRequests     = desc("requests_total", "Responses sent to clients, by service, backend and status class. The backend is \"none\" for responses that the proxy generated.", "service", "backend", "code")
	descDuration     = desc("request_duration_seconds", "Time from the first byte of a request to the last byte of its response.")
	descResponseTime = desc("backend_response_seconds", "Time from sending a request to the backend until its response headers arrive.", "service", "backend")
	descUp           = desc("backend_up", "Whether the backend may get traffic.", "service", "backend")
	descActive       = desc("backend_connections", "Requests in flight.", "service", "backend")
	descChecksFailed = desc("backend_checks_failed_total", "Failed health checks.", "service", "backend")
	descErrors       = desc("backend_errors_total", "Attempts that failed, by class.", "service", "backend", "class")
	descRetries      = desc("retries_total", "Requests sent again because this backend failed.", "service", "backend")
	descRedispatches = desc("redispatches_total", "Retries that went to another backend.", "service", "backend")
	descBytes        = desc("bytes_total", "Body bytes received from clients (in) and sent to clients (out).", "service", "backend", "direction")
	descConnections  = desc("connections", "Open client connections. Each additional concurrent request on an HTTP/2 connection counts as one more.")
	descMaximum      = desc("connections_max", "Highest number of client connections open at once.")
	descLimit        = desc("connections_limit", "Limit on concurrent client connections. Further connections wait to be accepted.")
	descAccepted     = desc("connections_total", "Client connections accepted.")
	descQueue        = desc("queue", "Requests waiting for a free slot.")
	descServiceQueue = desc("service_queue", "Requests waiting for a free slot at a backend of the service.", "service")
	descHandshakes   = desc("tls_handshakes_total", "TLS handshakes, by result: new session, resumed or failed.", "result")
	descCertificate  = desc("certificate_expiry_timestamp_seconds", "When the certificate expires.", "name")
	descCompressed   = desc("compressed_total", "Responses eligible for compression, by result: compressed, or busy if the limit on concurrent compressions was reached.", "result")
	descCompression  = desc("compression_bytes_total", "Body bytes of compressed responses, before (in) and after (out) compression.", "direction")
	descWeight       = desc("backend_weight", "Weight of the backend, 0 while it is drained.", "service", "backend")
)

// collector exports the proxy's existing counters, so that metrics cost nothing per
// request.
type collector struct{ p *Proxy }

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descRequests, descDuration, descResponseTime, descLimit, descUp, descActive, descChecksFailed, descErrors, descRetries,
		descRedispatches, descBytes, descConnections, descMaximum, descAccepted, descQueue, descServiceQueue, descWeight, descHandshakes, descCertificate,
		descCompressed, descCompression,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), sanitizeLabels(labels)...)
	}
	gauge := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), sanitizeLabels(labels)...)
	}
	waiting := 0
	for _, s := range c.p.services {
		for _, m := range s.Set.Servers() {
			c.collectBackend(s.Name, m, counter, gauge)
			ch <- histogram(descResponseTime, &m.Answer, s.Name, m.Name())
		}
		n := s.Set.Waiting()
		waiting += n
		gauge(descServiceQueue, int64(n), s.Name)
	}
	stats := c.p.gate.Stats()
	for i := 1; i < len(statusClasses); i++ {
		counter(descRequests, stats.Own[i], "none", "none", statusClasses[i])
	}
	gauge(descConnections, stats.Connections)
	gauge(descMaximum, stats.Peak)
	counter(descAccepted, stats.Accepted)
	gauge(descQueue, int64(waiting))
	gauge(descLimit, stats.Limit)
	if s := c.p.tls; s != nil {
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
	return prometheus.MustNewConstHistogram(d, total, h.Sum().Seconds(), buckets, sanitizeLabels(labels)...)
}

// sanitizeLabels replaces invalid UTF-8 in label values, because one invalid name would make the
// entire scrape fail.
func sanitizeLabels(labels []string) []string {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD")
	}
	return labels
}

func (c collector) collectBackend(service string, m *upstream.Server, counter, gauge func(*prometheus.Desc, int64, ...string)) {
	name, v := m.Name(), m.View()
	for i := 1; i < len(statusClasses); i++ {
		counter(descRequests, m.Responses[i].Load(), service, name, statusClasses[i])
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

// record records a finished request of the goroutine-per-connection engine. It is safe for
// concurrent use.
func (p *Proxy) record(r *exchange.Record) {
	p.observeDuration(r)
	p.history.Add(r)
	if p.accessLog != nil {
		p.accessLog.Add(r)
	}
}

func (p *Proxy) observeDuration(r *exchange.Record) {
	if r.Status >= 200 { // excludes tunnels, which are open for hours, and clients that disconnected
		p.durations.Observe(r.Done.Sub(r.Start))
	}
}

// loopRecorder records the requests of one event loop. It has its own log batch and history, so
// that loops do not contend for locks.
type loopRecorder struct {
	p       *Proxy
	batch   *accessBatch // nil without an access log
	history *requestHistory
}

func (p *Proxy) newLoopRecorder() exchange.Recorder {
	r := loopRecorder{p: p, history: p.newHistory()}
	if p.accessLog != nil {
		r.batch = p.accessLog.NewBatch()
	}
	return r
}

func (r loopRecorder) Record(rec *exchange.Record) {
	r.p.observeDuration(rec)
	r.history.Add(rec)
	if r.batch != nil {
		r.batch.Add(rec)
	}
}

func (r loopRecorder) Flush() {
	if r.batch != nil {
		r.batch.Flush()
	}
}
