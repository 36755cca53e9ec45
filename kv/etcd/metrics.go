package etcd

import (
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"google.golang.org/grpc/codes"
)

// collector exports the statistics of the server to Prometheus. The labels take only the names of
// existing methods and codes, so clients cannot create additional time series.
type collector struct{ server *Server }

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("pingd_etcd_"+name, help, labels, nil)
}

var (
	descRequests      = newDesc("requests_total", "Finished requests of etcd's API, by method and status code.", "method", "code")
	descPanics        = newDesc("panics_total", "Requests of the v3 API that ended with a panic.")
	descClients       = newDesc("clients", "Client connections to etcd's API.")
	descRejected      = newDesc("connections_rejected_total", "Connections rejected at the limit, or closed before login to make room for others.")
	descResponseBytes = newDesc("response_bytes", "Approximate size of the responses that clients have not read yet.")
	descWatches       = newDesc("watches", "Open watches on this node.")
	descKeys          = newDesc("keys", "Keys in the etcd keyspace.")
	descLeases        = newDesc("leases", "Leases in the etcd keyspace.")
	descRevision      = newDesc("revision", "Current revision of the etcd keyspace.")
	descCompacted     = newDesc("compacted_revision", "Revision before which the history has been discarded.")
	descDataBytes     = newDesc("data_bytes", "Size of the current keys, values and leases, which counts toward the quota.")
	descHistoryBytes  = newDesc("history_bytes", "Size of the old revisions.")
	descQuotaBytes    = newDesc("quota_bytes", "Limit on the size of the current keys, values and leases.")
)

// Describe sends nothing, which makes this an unchecked collector. The series of a method appear
// after its first call.
func (c collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the current values.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, v int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v int64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v))
	}
	s := c.server
	s.api.Counts(func(method string, code codes.Code, calls int64) { counter(descRequests, calls, method, code.String()) })
	for status := range s.v2Counts {
		if requests := s.v2Counts[status].Load(); requests > 0 {
			counter(descRequests, requests, "v2", strconv.Itoa(status))
		}
	}
	counter(descPanics, s.api.Panics())
	counter(descRejected, s.conns.rejected.Load())
	gauge(descResponseBytes, s.responses.Used())

	status := s.Status()
	gauge(descClients, int64(status.Clients))
	gauge(descWatches, int64(status.Watches))
	gauge(descKeys, status.Keys)
	gauge(descLeases, status.Leases)
	gauge(descRevision, status.Revision)
	gauge(descCompacted, status.Compacted)
	gauge(descDataBytes, status.Bytes)
	gauge(descHistoryBytes, status.HistoryBytes)
	gauge(descQuotaBytes, status.Quota)
}

// statusCounts counts HTTP responses by their status.
type statusCounts [600]atomic.Int64

func (c *statusCounts) add(status int) { c[min(status, len(c)-1)].Add(1) }

// residentMemoryMetric is the only metric that "etcdctl check datascale" reads.
const residentMemoryMetric = "process_resident_memory_bytes"

// refuseMetrics responds with 404 and says where the metrics are, so that a Prometheus that still
// scrapes this port reports an error. etcdctl ignores the status, and finds its metric in the body.
// It sends no credentials, so a cluster with a secret leaves the metric out.
func (s *Server) refuseMetrics(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "pingd serves its metrics at /metrics of --admin-addr", http.StatusNotFound)
	if s.auth.Enabled() {
		return
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, _ := registry.Gather() // after an error, the metric is missing
	for _, family := range families {
		if family.GetName() == residentMemoryMetric {
			_, _ = fmt.Fprintf(w, "%s %.0f\n", residentMemoryMetric, family.GetMetric()[0].GetGauge().GetValue())
		}
	}
}
