package logstore

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// stableStore holds Raft's term and vote, and the node's facts. Each value has a checksum.
type stableStore struct {
	bolt    raft.StableStore
	monitor *writeMonitor
	logs    *Log       // nil until the log is open
	factMu  sync.Mutex // held while a fact is written

	voteTerm []byte // term of the vote that Raft is storing; Set holds it back until the candidate is on disk

	closeMu sync.RWMutex // held for reading during every write
	closed  bool
}

// write stores a value durably. A key with factPrefix is a fact. Any other key is Raft's term or
// vote, which is written only once the log is on disk.
func (s *stableStore) write(key, value []byte) error {
	kind := stableWrite
	if strings.HasPrefix(string(key), factPrefix) {
		kind = factWrite
		s.factMu.Lock()
		defer s.factMu.Unlock()
	} else if err := s.awaitLogSynced(); err != nil {
		return err
	}
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed && kind == stableWrite { // Raft was blocked by a hung disk, and would panic on an error
		exitGoroutine()
	}
	return s.monitor.track("write term and vote", kind, func() error { return s.bolt.Set(key, sealValue(key, value)) })
}

// awaitLogSynced waits until the complete log is on disk. Raft writes the term before it follows a
// new leader, and then acknowledges the entries that it already has without writing them again. If
// the log could not be written, the node has to exit. Raft must then not continue, and would panic
// on an error, so its goroutine is terminated.
func (s *stableStore) awaitLogSynced() error {
	if s.logs == nil {
		return nil
	}
	err := s.logs.ahead.waitAll()
	if err != nil && s.logs.started.Load() {
		exitGoroutine()
	}
	return err
}

// close waits for the writes in progress. Any later write by Raft terminates its goroutine.
func (s *stableStore) close() {
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	s.closed = true
}

// Get returns the stored value, or raftboltdb.ErrKeyNotFound.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	sealed, err := s.bolt.Get(key)
	if err != nil {
		return nil, err
	}
	value, _, err := openValue(key, sealed)
	if err != nil {
		return nil, damageError(s.monitor.dir, stableFile, err)
	}
	return value, nil
}

// SetUint64 stores a number durably.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns the value that SetUint64 stored, or raftboltdb.ErrKeyNotFound.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, damageError(s.monitor.dir, stableFile, fmt.Errorf("%q is not a number", key))
	}
	return binary.BigEndian.Uint64(b), nil
}
