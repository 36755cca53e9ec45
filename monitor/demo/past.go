package demo

import (
	"math"
	"time"

	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/series"
)

// RecordPast records the seconds from the cluster's start to now into a ring, with a simulated
// host. It returns the last state and all events.
func (c *Cluster) RecordPast(ring *history.Ring, now time.Time) (cluster.State, []cluster.Event) {
	var before cluster.State
	var events []cluster.Event
	var rec series.Recorder
	for t := c.start; t.Before(now); t = t.Add(time.Second) {
		next := cluster.Merge(before, c.AdvanceTo(t), t)
		rec.Begin(ring, t.Unix())
		cluster.Record(&rec, &before, &next)
		c.recordHost(&rec, float64(t.Unix()))
		rec.End()
		events = append(events, cluster.Events(before, next)...)
		before = next
	}
	return before, events
}

// recordHost records simulated host series for a unix second. The values are arbitrary: slow waves
// and noise around plausible levels.
func (c *Cluster) recordHost(rec *series.Recorder, second float64) {
	random := c.rand.Float64
	busy := 38 + 12*math.Sin(second/40) + 6*random()
	for name, v := range map[string]float64{
		"cpu.user": busy * 0.6, "cpu.system": busy * 0.4, "cpu.iowait": 2 + 2*random(), "cpu.steal": 1, "cpu.irq": 0.5, "cpu.nice": 0, "cpu.busy": busy,
		"cpu.core.0": busy + 5*random(), "cpu.core.1": busy - 5*random(), "cpu.core.2": busy + 9*random(), "cpu.core.3": busy - 8*random(),
		"psi.cpu": 3 + 2*random(), "psi.io": 2 * random(), "psi.memory": 0, "psi.io_full": random(),
		"mem.used": 5.5e9 + 3e8*math.Sin(second/90), "mem.total": 1.6e10, "mem.cached": 3.2e9, "mem.available": 1e10, "swap.used": 0, "swap.total": 2e9,
		"disk.read": 4e5 * random(), "disk.write": 9e6 + 2e6*random(), "disk.util": 24 + 8*random(), "disk.await": 0.6 + 0.5*random(),
		"net.rx": 1.1e7 + 1e6*random(), "net.tx": 1.5e7 + 1e6*random(), "tcp.retrans": 0.1 * random(), "tcp.established": 480 + 20*random(), "tcp.time_wait": 70 + 9*random(),
		"load.1": 1.6 + random(), "load.5": 1.8, "load.15": 1.7, "procs.running": 2 + math.Floor(3*random()), "procs.blocked": 0, "procs.count": 212,
	} {
		rec.Put(v, name)
	}
}
