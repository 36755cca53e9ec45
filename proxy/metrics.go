package proxy

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// newDesc describes a Prometheus metric of the proxy.
func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("pingd_proxy_"+name, help, labels, nil)
}

var (
	descRequests     = newDesc("requests_total", "Responses sent to clients, by service, backend and status class. The backend is \"none\" for responses that the proxy generated.", "service", "backend", "code")
	descDuration     = newDesc("request_duration_seconds", "Time from the first byte of a request to the last byte of its response.")
	descResponseTime = newDesc("backend_response_seconds", "Time from sending a request to the backend until its response headers arrive.", "service", "backend")
	descUp           = newDesc("backend_up", "Whether the backend may get traffic.", "service", "backend")
	descActive       = newDesc("backend_connections", "Requests in flight.", "service", "backend")
	descChecksFailed = newDesc("backend_checks_failed_total", "Failed health checks.", "service", "backend")
	descErrors       = newDesc("backend_errors_total", "Attempts that failed, by class.", "service", "backend", "class")
	descRetries      = newDesc("retries_total", "Requests sent again because this backend failed.", "service", "backend")
	descRedispatches = newDesc("redispatches_total", "Retries that went to another backend.", "service", "backend")
	descBytes        = newDesc("bytes_total", "Body bytes received from clients (in) and sent to clients (out).", "service", "backend", "direction")
	descConnections  = newDesc("connections", "Open client connections. Each additional concurrent request on an HTTP/2 connection counts as one more.")
	descMaximum      = newDesc("connections_max", "Highest number of client connections open at once.")
	descLimit        = newDesc("connections_limit", "Limit on concurrent client connections. Further connections wait to be accepted.")
	descAccepted     = newDesc("connections_total", "Client connections accepted.")
	descQueue        = newDesc("queue", "Requests waiting for a free slot.")
	descServiceQueue = newDesc("service_queue", "Requests waiting for a free slot at a backend of the service.", "service")
	descHandshakes   = newDesc("tls_handshakes_total", "TLS handshakes, by result: new session, resumed or failed.", "result")
	descCertificate  = newDesc("certificate_expiry_timestamp_seconds", "When the certificate expires.", "name")
	descCompressed   = newDesc("compressed_total", "Responses eligible for compression, by result: compressed, or busy if the limit on concurrent compressions was reached.", "result")
	descCompression  = newDesc("compression_bytes_total", "Body bytes of compressed responses, before (in) and after (out) compression.", "direction")
	descWeight       = newDesc("backend_weight", "Weight of the backend, 0 while it is drained.", "service", "backend")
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
		for _, backend := range s.Set.Servers() {
			c.collectBackend(s.Name, backend, counter, gauge)
			ch <- histogram(descResponseTime, &backend.ResponseTime, s.Name, backend.Name())
		}
		n := s.Set.Waiting()
		waiting += n
		gauge(descServiceQueue, int64(n), s.Name)
	}
	stats := c.p.gate.Stats()
	// stats.Own counts the responses that the proxy generated itself. It is indexed by the first
	// digit of the status, so index 0 is unused.
	for i := 1; i < len(statusClasses); i++ {
		counter(descRequests, stats.Own[i], "none", "none", statusClasses[i])
	}
	gauge(descConnections, stats.Connections)
	gauge(descMaximum, stats.Peak)
	counter(descAccepted, stats.Accepted)
	gauge(descQueue, int64(waiting))
	gauge(descLimit, stats.Limit)
	if s := c.p.tls; s != nil {
		n := c.p.perConn.TLSStats()
		counter(descHandshakes, n.Handshakes-n.Resumed, "new")
		counter(descHandshakes, n.Resumed, "resumed")
		counter(descHandshakes, n.Failed, "failed")
		// Certificates are labelled with their first name. Prometheus rejects duplicate labels, so
		// only the first certificate for each name is exported.
		seen := map[string]bool{}
		for _, info := range s.certs.List() {
			name := ""
			if len(info.Names) > 0 {
				name = info.Names[0]
			}
			if !seen[name] {
				seen[name] = true
				gauge(descCertificate, info.Ends.Unix(), name)
			}
		}
	}
	if compressor := c.p.compressor; compressor != nil {
		n := compressor.Stats()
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

// collectBackend exports the metrics of one backend through the functions counter and gauge.
func (c collector) collectBackend(service string, backend *upstream.Server, counter, gauge func(*prometheus.Desc, int64, ...string)) {
	name, view := backend.Name(), backend.View()
	for i := 1; i < len(statusClasses); i++ {
		counter(descRequests, backend.Responses[i].Load(), service, name, statusClasses[i])
	}
	// Direct server return can change the state and the number of connections, as it does in the
	// status.
	row := BackendStatus{Service: service, Name: name, State: view.State.String(), Current: view.Active}
	c.p.addDirectStatus(&row)
	up := int64(0)
	if row.State == health.Up.String() {
		up = 1
	}
	gauge(descUp, up, service, name)
	gauge(descWeight, int64(view.Weight), service, name)
	gauge(descActive, row.Current, service, name)
	counter(descChecksFailed, backend.ChecksFailed.Load(), service, name)
	counter(descErrors, backend.ConnectErrors.Load(), service, name, "connect")
	counter(descErrors, backend.Deaths.Load(), service, name, "died")
	counter(descErrors, backend.Timeouts.Load(), service, name, "timeout")
	counter(descErrors, backend.Invalid.Load(), service, name, "invalid")
	counter(descErrors, backend.Truncated.Load(), service, name, "truncated")
	counter(descRetries, backend.Retries.Load(), service, name)
	counter(descRedispatches, backend.Redispatches.Load(), service, name)
	counter(descBytes, backend.BytesIn.Load(), service, name, "in")
	counter(descBytes, backend.BytesOut.Load(), service, name, "out")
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
