package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/resp"
)

// maxLatencySamples is the number of spikes kept for each event, as in Redis.
const maxLatencySamples = 160

// latencyMonitor implements LATENCY. It records spikes, which are commands that took at least
// latency-monitor-threshold, under the name of an event. The zero value records nothing until
// setThreshold is called. It is safe for concurrent use.
type latencyMonitor struct {
	threshold atomic.Int64 // milliseconds; 0 = off

	mu     sync.Mutex
	events map[string]*latencySeries
}

// latencySeries holds the spikes of one event, oldest first.
type latencySeries struct {
	samples []latencySample
	max     int64 // the longest spike ever, in milliseconds
}

// latencySample is a spike: its Unix time in seconds, and its duration in milliseconds.
type latencySample struct{ at, ms int64 }

// setThreshold sets the shortest duration of a spike in milliseconds. 0 turns recording off.
func (m *latencyMonitor) setThreshold(ms int64) { m.threshold.Store(ms) }

// record records a duration if it is a spike.
func (m *latencyMonitor) record(event string, at time.Time, took time.Duration) {
	limit, ms := m.threshold.Load(), took.Milliseconds()
	if limit == 0 || ms < limit {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.events == nil {
		m.events = map[string]*latencySeries{}
	}
	s := m.events[event]
	if s == nil {
		s = &latencySeries{}
		m.events[event] = s
	}
	s.max = max(s.max, ms)
	if n := len(s.samples); n > 0 && s.samples[n-1].at == at.Unix() { // keep the worst of each second
		s.samples[n-1].ms = max(s.samples[n-1].ms, ms)
		return
	}
	if len(s.samples) == maxLatencySamples {
		s.samples = slices.Delete(s.samples, 0, 1)
	}
	s.samples = append(s.samples, latencySample{at: at.Unix(), ms: ms})
}

// replyLatest implements LATENCY LATEST.
func (m *latencyMonitor) replyLatest(w *resp.Writer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w.Array(len(m.events))
	for _, name := range slices.Sorted(maps.Keys(m.events)) {
		s := m.events[name]
		last := s.samples[len(s.samples)-1]
		w.Array(4)
		w.BulkString(name)
		w.Int(last.at)
		w.Int(last.ms)
		w.Int(s.max)
	}
}

// replyHistory implements LATENCY HISTORY event.
func (m *latencyMonitor) replyHistory(w *resp.Writer, args [][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.events[string(args[2])]
	if s == nil {
		w.Array(0)
		return
	}
	w.Array(len(s.samples))
	for _, p := range s.samples {
		w.Array(2)
		w.Int(p.at)
		w.Int(p.ms)
	}
}

// The size of the graph of LATENCY GRAPH.
const (
	graphColumns = 80
	graphRows    = 8
)

// replyGraph implements LATENCY GRAPH event.
func (m *latencyMonitor) replyGraph(w *resp.Writer, args [][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.events[string(args[2])]
	if s == nil {
		w.Fail("ERR No samples available for event '" + resp.Quote(args[2]) + "'")
		return
	}
	samples := s.samples[max(len(s.samples)-graphColumns, 0):]
	byDuration := func(a, b latencySample) int { return cmp.Compare(a.ms, b.ms) }
	low, high := slices.MinFunc(samples, byDuration).ms, slices.MaxFunc(samples, byDuration).ms
	title := fmt.Sprintf("%s - high %d ms, low %d ms (all time high %d ms)\n", args[2], high, low, s.max)
	w.Verbatim(title + strings.Repeat("-", graphColumns) + "\n" + drawSpikes(samples, low, high, time.Now().Unix()))
}

// drawSpikes draws one column per sample, scaled between low and high. The age of each sample is
// written vertically below its column.
func drawSpikes(samples []latencySample, low, high, now int64) string {
	height := func(p latencySample) int64 { return 1 + (p.ms-low)*(graphRows-1)/max(high-low, 1) }
	ages := make([]string, len(samples))
	longest := 0
	for i, p := range samples {
		ages[i] = shortAge(now - p.at)
		longest = max(longest, len(ages[i]))
	}
	var b strings.Builder
	row := func(at func(i int) byte) {
		line := make([]byte, len(samples))
		for i := range line {
			line[i] = at(i)
		}
		b.WriteString(strings.TrimRight(string(line), " ") + "\n")
	}
	for y := int64(graphRows); y > 0; y-- {
		row(func(i int) byte {
			if height(samples[i]) >= y {
				return '#'
			}
			return ' '
		})
	}
	b.WriteString("\n")
	for y := range longest {
		row(func(i int) byte {
			if y < len(ages[i]) {
				return ages[i][y]
			}
			return ' '
		})
	}
	return b.String()
}

// shortAge formats a number of seconds in the largest unit that fits, such as "5m".
func shortAge(seconds int64) string {
	for _, unit := range []struct {
		seconds int64
		name    string
	}{{24 * 3600, "d"}, {3600, "h"}, {60, "m"}} {
		if seconds >= unit.seconds {
			return strconv.FormatInt(seconds/unit.seconds, 10) + unit.name
		}
	}
	return strconv.FormatInt(max(seconds, 0), 10) + "s"
}

// replyReset implements LATENCY RESET [event ...].
func (m *latencyMonitor) replyReset(w *resp.Writer, args [][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	if len(args) == 2 {
		n = len(m.events)
		clear(m.events)
	}
	for _, a := range args[2:] {
		if m.events[string(a)] != nil {
			delete(m.events, string(a))
			n++
		}
	}
	w.Int(int64(n))
}

// replyDoctor implements LATENCY DOCTOR.
func (m *latencyMonitor) replyDoctor(w *resp.Writer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var b strings.Builder
	switch {
	case m.threshold.Load() == 0:
		b.WriteString("Latency monitoring is off on this node: CONFIG SET latency-monitor-threshold <milliseconds>\n")
	case len(m.events) == 0:
		b.WriteString("No command took longer than latency-monitor-threshold so far.\n")
	}
	for _, name := range slices.Sorted(maps.Keys(m.events)) {
		s := m.events[name]
		sum := int64(0)
		for _, p := range s.samples {
			sum += p.ms
		}
		b.WriteString(name + ": " + strconv.Itoa(len(s.samples)) + " spikes, mean " + strconv.Itoa(int(sum)/len(s.samples)) +
			" ms, worst " + strconv.Itoa(int(s.max)) + " ms\n")
	}
	w.Verbatim(b.String())
}
