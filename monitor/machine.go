package monitor

import (
	"context"
	"time"

	"pingd/monitor/host"
	"pingd/monitor/state"
)

const (
	// machineInterval is the time between two reads of file systems, sensors and
	// interfaces.
	machineInterval = 30 * time.Second
	// The growth of a file system is measured over trendSpan, if at least minTrendSpan is known.
	trendSpan    = 30 * time.Minute
	minTrendSpan = 5 * time.Minute
	// nameInterval is the minimum time between two requests to the container engine for the names
	// of new containers.
	nameInterval = 5 * time.Second
)

// watchMachine reads the data that is too slow to read every second. It also requests the names of
// containers whenever a container without a name appears.
func (m *Monitor) watchMachine(ctx context.Context) {
	ticker := time.NewTicker(machineInterval)
	defer ticker.Stop()
	m.readContainerNames(ctx)
	m.readMachine(ctx)
	lastNames := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.unnamedContainer:
			if time.Since(lastNames) > nameInterval {
				lastNames = time.Now()
				m.readContainerNames(ctx)
			}
		case <-ticker.C:
			m.readMachine(ctx)
		}
	}
}

// readMachine reads the inventory, the sensors, the network interfaces and the disk space.
func (m *Monitor) readMachine(ctx context.Context) {
	machine := state.Machine{
		Inventory: m.roots.Inventory(ctx), Temperatures: m.roots.Temperatures(), Interfaces: m.roots.Interfaces(),
	}
	if machine.Inventory.Host == "" || m.cfg.HostProc != "/proc" {
		machine.Inventory.Host = m.cfg.Name // the kernel would report the container's host name
	}
	problem := ""
	spaces, err := m.readSpaces(ctx)
	if err != nil {
		problem = "disk space of the host is unknown: mount its root with -v /:/host/root:ro (" + err.Error() + ")"
	}
	machine.Spaces = spaces
	hours := m.forecastSpace(spaces)
	m.mu.Lock()
	m.spaceHours, m.spaceProblem = hours, problem
	m.mu.Unlock()
	m.state.SetMachine(machine)
}

// forecastSpace estimates, from the last half hour, in how many hours each file system will be
// full.
func (m *Monitor) forecastSpace(spaces []host.Space) map[string]float64 {
	out := map[string]float64{}
	oldest, newest := m.history.Bounds()
	from := max(oldest, newest-int64(trendSpan/time.Second))
	if newest-from < int64(minTrendSpan/time.Second) {
		return out
	}
	for i := range spaces {
		s := &spaces[i]
		// Compare the least free space in the first minute of the period with the free space now.
		first := m.history.Stat("space."+s.Mount+".avail", from, from+60)
		if first.N > 0 {
			out[s.Mount] = host.HoursLeft(float64(first.Min), float64(s.Avail), float64(newest-from))
		}
	}
	return out
}

// readContainerNames requests the names of containers from the engine.
func (m *Monitor) readContainerNames(ctx context.Context) {
	if m.engine == nil || !m.engine.Present() {
		return
	}
	names, err := m.engine.Containers(ctx)
	if err != nil {
		m.cfg.Logger.Debug("could not read container names", "component", "monitor", "err", err)
		return
	}
	m.mu.Lock()
	m.containerNames = names
	m.mu.Unlock()
}
