package export

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/monitor/cluster"
)

var (
	monitorSeries   = defineGauge("pingd_monitor_series", "Number of time series that the monitor keeps in memory.")
	monitorSamples  = defineCounter("pingd_monitor_samples_total", "Samples taken since the start.")
	monitorViewers  = defineGauge("pingd_monitor_viewers", "Number of open monitor pages.")
	monitorDuration = defineGauge("pingd_monitor_sample_duration_seconds", "Duration of the last sample.")
	monitorBytes    = defineGauge("pingd_monitor_history_bytes", "Size of the history on disk.")
	monitorSyncs    = defineCounter("pingd_monitor_history_syncs_total", "Syncs of the history to disk.")
	monitorFailures = defineCounter("pingd_monitor_history_failures_total", "Failed writes of the history.")
	monitorWarnings = defineGauge("pingd_monitor_warnings", "Warnings about metrics of the host that the monitor cannot read.")

	alerts         = defineGauge("pingd_alert", "Raised alerts; always 1.", "rule", "subject", "severity", "silenced")
	noticesSent    = defineCounter("pingd_monitor_notifications_total", "Notifications sent.", "way")
	noticesFailed  = defineCounter("pingd_monitor_notifications_failed_total", "Failed attempts to send a notification.", "way")
	noticesWaiting = defineGauge("pingd_monitor_notifications_waiting", "Number of notifications waiting to be sent.", "way")
)

// Own holds the statistics of the monitor itself.
type Own struct {
	Series, Viewers, Warnings int
	Samples                   uint64
	Took                      time.Duration // the duration of the last sample
	Bytes                     int64         // the size of the history on disk
	Syncs, Failures           uint64
	Alerts                    []cluster.Alert
	Channels                  []Channel
}

// Channel holds the statistics of a notification channel.
type Channel struct {
	Name         string
	Sent, Failed uint64
	Waiting      int
}

// CollectOwn sends the metrics of the monitor itself.
func CollectOwn(ch chan<- prometheus.Metric, own Own) {
	monitorSeries.emit(ch, float64(own.Series))
	monitorSamples.emit(ch, float64(own.Samples))
	monitorViewers.emit(ch, float64(own.Viewers))
	monitorDuration.emit(ch, own.Took.Seconds())
	monitorBytes.emit(ch, float64(own.Bytes))
	monitorSyncs.emit(ch, float64(own.Syncs))
	monitorFailures.emit(ch, float64(own.Failures))
	monitorWarnings.emit(ch, float64(own.Warnings))
	for i := range own.Alerts {
		a := &own.Alerts[i]
		silenced := "false"
		if a.Silenced {
			silenced = "true"
		}
		alerts.emit(ch, 1, a.Rule, a.Subject, a.Severity.String(), silenced)
	}
	for _, c := range own.Channels {
		noticesSent.emit(ch, float64(c.Sent), c.Name)
		noticesFailed.emit(ch, float64(c.Failed), c.Name)
		noticesWaiting.emit(ch, float64(c.Waiting), c.Name)
	}
}
