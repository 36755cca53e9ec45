package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/monitor/export"
	"pingd/monitor/host"
)

// Describe implements prometheus.Collector.
func (m *Monitor) Describe(ch chan<- *prometheus.Desc) { export.Describe(ch) }

// Collect implements prometheus.Collector. It sends the raw counters of the newest sample,
// which is at most a second old, and reads no files itself.
func (m *Monitor) Collect(ch chan<- prometheus.Metric) {
	stats, slow, machine := m.history.Stats(), m.state.Slow(), m.state.Machine()
	own := export.Own{
		Series: m.history.Len(), Viewers: m.viewers(), Warnings: len(slow.Warnings),
		Samples: m.samples.Load(), Took: time.Duration(m.sampleNanos.Load()),
		Bytes: stats.Bytes, Syncs: stats.Syncs, Failures: stats.Failures, Alerts: m.state.OwnAlerts(time.Now()),
	}
	index := map[string]int{} // channels with the same name share a label, so their counts are added
	for _, status := range m.notify.Status() {
		i, ok := index[status.Channel]
		if !ok {
			i = len(own.Channels)
			index[status.Channel] = i
			own.Channels = append(own.Channels, export.Channel{Name: status.Channel})
		}
		own.Channels[i].Sent += status.Sent
		own.Channels[i].Failed += status.Failed
		own.Channels[i].Waiting += status.Waiting
	}
	export.CollectOwn(ch, own)
	m.mu.RLock()
	defer m.mu.RUnlock()
	machineData := export.Slow{Inventory: machine.Inventory, Spaces: machine.Spaces, Interfaces: machine.Interfaces, Temperatures: machine.Temperatures}
	// The function looks up the name and image of a container, which label its metrics.
	export.Collect(ch, m.sample, machineData, func(id string) (name, image string) {
		short := host.ShortID(id)
		for i := range slow.Containers {
			if c := &slow.Containers[i]; c.ID == short {
				return c.Name, c.Image
			}
		}
		return short, ""
	})
}
