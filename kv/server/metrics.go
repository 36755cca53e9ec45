package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"pingd/kv/engine"
)

// collector exports the statistics of the server to Prometheus. The label cmd takes only the names
// of existing commands, so clients cannot create additional time series.
type collector struct{ srv *Server }

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("pingd_store_"+name, help, labels, nil)
}

var (
	descCommands       = newDesc("commands_total", "Commands executed, by command.", "cmd")
	descFailed         = newDesc("command_errors_total", "Error replies, by command.", "cmd")
	descErrors         = newDesc("error_replies_total", "Error replies of all kinds.")
	descClients        = newDesc("clients", "Client connections.")
	descAccepted       = newDesc("connections_total", "Client connections accepted.")
	descRejected       = newDesc("connections_rejected_total", "Client connections rejected at maxclients, or closed before login to make room for others.")
	descWrongPasswords = newDesc("wrong_passwords_total", "Failed logins of clients.")
	descCut            = newDesc("connections_cut_total", "Client connections closed for unread output or lost events.")
	descPanics         = newDesc("connection_panics_total", "Client connections ended by a panic.")
	descBytesIn        = newDesc("received_bytes_total", "Bytes received from clients.")
	descBytesOut       = newDesc("sent_bytes_total", "Bytes sent to clients.")
	descChannels       = newDesc("pubsub_channels", "Channels with subscribers on this node.")
	descPatterns       = newDesc("pubsub_patterns", "Patterns with subscribers on this node.")
	descTracking       = newDesc("tracking_clients", "Client connections that cache what they read (CLIENT TRACKING).")
	descTracked        = newDesc("tracked_keys", "Keys that clients may have cached.")
	descKeys           = newDesc("keys", "Keys in all databases.")
	descExpires        = newDesc("keys_with_expiry", "Keys that will expire.")
	descTokens         = newDesc("tokens", "Tokens remembered by ONCE and ONCEINCR.")
	descDataBytes      = newDesc("data_bytes", "Approximate memory of keys and values.")
)

// Describe sends nothing, which makes this an unchecked collector. The series of a command appear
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
	s := c.srv
	for _, cmd := range s.table {
		if n := cmd.calls.Load(); n > 0 {
			counter(descCommands, n, cmd.Name)
		}
		if n := cmd.failed.Load(); n > 0 {
			counter(descFailed, n, cmd.Name)
		}
	}
	counter(descErrors, s.stats.errors.Load())
	counter(descAccepted, s.stats.accepted.Load())
	counter(descRejected, s.stats.rejected.Load())
	counter(descWrongPasswords, s.session.WrongPasswords())
	counter(descCut, s.stats.cut.Load())
	counter(descPanics, s.stats.panics.Load())
	counter(descBytesIn, s.stats.bytesIn.Load())
	counter(descBytesOut, s.stats.bytesOut.Load())
	gauge(descClients, int64(s.clients.Count()))
	channels, patterns, _ := s.hub.Counts()
	gauge(descChannels, int64(channels))
	gauge(descPatterns, int64(patterns))
	tracked := s.tracking.Counts()
	gauge(descTracking, int64(tracked.Clients))
	gauge(descTracked, int64(tracked.Keys))
	st := s.cfg.Store.Engine().RecentStats()
	keys, expires := countKeys(st)
	gauge(descKeys, int64(keys))
	gauge(descExpires, int64(expires))
	gauge(descTokens, int64(st.Tokens))
	gauge(descDataBytes, st.Bytes)
}

// countKeys returns the number of keys in all databases, and how many of them have an expiry time.
func countKeys(st engine.Stats) (keys, expires int) {
	for db := range st.Keys {
		keys += st.Keys[db]
		expires += st.Expires[db]
	}
	return keys, expires
}
