package keyspace

import (
	"slices"

	"pingd/kv/engine/value"
	"pingd/kv/lua"
)

// These limit the scripts that are kept for EVALSHA. The oldest scripts are dropped first. All
// replicas must use the same limits, so they are not configurable.
const (
	maxScripts     = 10_000
	maxScriptBytes = 64 << 20
)

// Scripts holds the source of scripts by SHA1. The zero value is empty.
type Scripts struct {
	bySum map[string][]byte
	order []string // SHA1 sums, oldest first
	bytes int
}

// Get returns the text of a script.
func (s *Scripts) Get(sum string) (source []byte, ok bool) {
	source, ok = s.bySum[sum]
	return source, ok
}

// Add keeps a copy of a script, unless it is there already.
func (s *Scripts) Add(sum string, source []byte) {
	if _, ok := s.bySum[sum]; ok || len(source) > maxScriptBytes {
		return
	}
	for len(s.order) > 0 && (len(s.order) >= maxScripts || s.bytes+len(source) > maxScriptBytes) {
		s.bytes -= len(s.bySum[s.order[0]])
		delete(s.bySum, s.order[0])
		s.order = s.order[1:]
	}
	if s.bySum == nil {
		s.bySum = map[string][]byte{}
	}
	s.bySum[sum] = slices.Clone(source)
	s.order = append(s.order, sum)
	s.bytes += len(source)
}

// Flush drops all scripts.
func (s *Scripts) Flush() { *s = Scripts{} }

// Len returns the number of scripts.
func (s *Scripts) Len() int { return len(s.order) }

// scriptOverhead is the approximate memory of a script without its source: the SHA1 and its slots
// in the map and the slice.
const scriptOverhead = 150

// Bytes returns the approximate memory of the scripts.
func (s *Scripts) Bytes() int { return s.bytes + len(s.order)*scriptOverhead }

// sources returns the source of each script, oldest first. The bytes are never modified.
func (s *Scripts) sources() [][]byte {
	list := make([][]byte, len(s.order))
	for i, sum := range s.order {
		list[i] = s.bySum[sum]
	}
	return list
}

// appendScript appends the snapshot record of a script.
func appendScript(dst, source []byte) []byte {
	return value.AppendBytes(append(dst, recordScript), source)
}

// script implements recordSink for Store.Restore. It adds a script that was read from a snapshot.
func (l *loader) script(source []byte) { l.Scripts.Add(lua.Sum(source), source) }

// script implements recordSink. Walk ignores scripts.
func (w *walker) script([]byte) {}
