package cluster

import (
	"cmp"
	"slices"
	"sync"
)

// maxEvents limits the number of events in memory. A healthy cluster has only a few events a day.
const maxEvents = 2000

// Log keeps the newest events. The zero value is ready to use. It is safe for concurrent use.
type Log struct {
	mu     sync.RWMutex
	list   []Event // ascending by ID
	lastID uint64
}

// Add gives the events their IDs, stores them and returns them.
func (l *Log) Add(events []Event) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range events {
		l.lastID++
		events[i].ID = l.lastID
	}
	l.appendAndTrim(events)
	return events
}

// Restore adds events from before a restart, with their IDs. Call it before the first Add.
func (l *Log) Restore(events []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	events = slices.Clone(events)
	slices.SortFunc(events, func(a, b Event) int { return cmp.Compare(a.ID, b.ID) })
	for i := range events {
		l.lastID = max(l.lastID, events[i].ID)
	}
	l.appendAndTrim(events)
}

func (l *Log) appendAndTrim(events []Event) {
	l.list = append(l.list, events...)
	if over := len(l.list) - maxEvents; over > 0 {
		l.list = slices.Delete(l.list, 0, over)
	}
}

// Since returns the events whose ID is greater than id, oldest first.
func (l *Log) Since(id uint64) []Event {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i, _ := slices.BinarySearchFunc(l.list, id+1, func(e Event, id uint64) int { return cmp.Compare(e.ID, id) })
	return slices.Clone(l.list[i:])
}

// Newest returns the newest n events, oldest first.
func (l *Log) Newest(n int) []Event {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.list[max(0, len(l.list)-n):])
}
