package monitor

import (
	"time"

	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/notify"
)

// Status is the monitor's part of /status. Other monitors read the Host and Alerts fields from it.
type Status struct {
	Series        int             `json:"series"`     // the number of time series in the history
	Samples       uint64          `json:"samples"`    // the number of host samples taken since the start
	SampleMS      float64         `json:"sample_ms"`  // how long the last sample took
	Viewers       int             `json:"viewers"`    // the number of browsers that have the page open
	Containers    int             `json:"containers"` // the number of containers on the host
	Cgroups       string          `json:"cgroups"`    // v1, v2, hybrid or empty
	History       history.Stats   `json:"history"`
	Notifications []notify.Status `json:"notifications,omitempty"`
	Warnings      []string        `json:"warnings,omitempty"`
	Host          cluster.Host    `json:"host"`             // a summary of this host's metrics
	Alerts        []cluster.Alert `json:"alerts,omitempty"` // the alerts that this monitor has raised
}

// Status returns the monitor's own status as a value of type Status.
func (m *Monitor) Status() any {
	warnings := m.state.Slow().Warnings
	m.mu.RLock()
	containers := len(m.sample.Containers)
	m.mu.RUnlock()
	return Status{
		Series: m.history.Len(), Samples: m.samples.Load(),
		SampleMS: float64(m.sampleNanos.Load()) / 1e6, Viewers: m.viewers(),
		Containers: containers, Cgroups: string(m.sampler.Mode()),
		History: m.history.Stats(), Notifications: m.notify.Status(), Warnings: warnings,
		Host: m.state.Host(), Alerts: m.state.OwnAlerts(time.Now()),
	}
}

func (m *Monitor) viewers() int {
	if m.api == nil {
		return 0
	}
	return m.api.Viewers()
}
