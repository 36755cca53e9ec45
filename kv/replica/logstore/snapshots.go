package logstore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// checkedSnapshots is Raft's snapshot store with a checksum for the metadata. Raft has a checksum
// for the state, but not for the index, term and configuration, which are in a separate file. These
// are therefore repeated in a header before the state, and compared whenever a snapshot is opened:
//
//	magic (8) | length (4) | JSON | xxhash64 of the preceding bytes (8) | state
//
// Snapshots of older versions have no such header.
type checkedSnapshots struct {
	raft.SnapshotStore
	dir string // the directory of the snapshots
}

const (
	headerMagic    = "PINGDMET"
	maxHeaderBytes = 1 << 20

	// The files of a snapshot, as raft.FileSnapshotStore names them.
	stateFile = "state.bin"
	metaFile  = "meta.json"
)

// snapshotHeader is the copy of a snapshot's metadata that precedes its state.
type snapshotHeader struct {
	Index              uint64             `json:"index"`
	Term               uint64             `json:"term"`
	Configuration      raft.Configuration `json:"configuration"`
	ConfigurationIndex uint64             `json:"configuration_index"`
}

func (s snapshotHeader) encode() ([]byte, error) {
	body, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode snapshot header: %w", err)
	}
	b := append(binary.LittleEndian.AppendUint32([]byte(headerMagic), uint32(len(body))), body...)
	return binary.LittleEndian.AppendUint64(b, xxhash.Sum64(b)), nil
}

// Create begins a snapshot.
func (s checkedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, t raft.Transport) (raft.SnapshotSink, error) {
	header, err := snapshotHeader{Index: index, Term: term, Configuration: c, ConfigurationIndex: ci}.encode()
	if err != nil {
		return nil, err
	}
	sink, err := s.SnapshotStore.Create(version, index, term, c, ci, t)
	if err != nil {
		return nil, err
	}
	if _, err := sink.Write(header); err != nil {
		return nil, errors.Join(fmt.Errorf("write snapshot header: %w", err), sink.Cancel())
	}
	return sink, nil
}

// Open opens a snapshot after it has verified the checksums.
func (s checkedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, rc, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	r := bufio.NewReaderSize(rc, 64<<10)
	n, err := readHeader(r, meta, id)
	if info, statErr := os.Stat(filepath.Join(s.dir, id, stateFile)); err == nil && (statErr != nil || info.Size() != meta.Size) {
		err = errors.Join(errors.New("the snapshot's size does not match its metadata"), statErr)
	}
	if err != nil {
		return nil, nil, errors.Join(err, rc.Close())
	}
	// Raft uses the size when it sends the state to another node, so it must exclude the header.
	adjusted := *meta
	adjusted.Size -= n
	return &adjusted, struct {
		io.Reader
		io.Closer
	}{r, rc}, nil
}

// readHeader reads the header before the state, compares it with meta, and returns its length.
func readHeader(r *bufio.Reader, meta *raft.SnapshotMeta, id string) (int64, error) {
	if meta.ID != id {
		return 0, errors.New("the snapshot's name does not match its metadata")
	}
	const lengthBytes, checksumBytes = 4, 8
	first, err := r.Peek(len(headerMagic) + lengthBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read snapshot header: %w", err)
	}
	if !bytes.HasPrefix(first, []byte(headerMagic)) {
		return 0, nil // written by an earlier version
	}
	// An absurd length is ignored. The checksum then fails, without a large allocation.
	size := len(first)
	if n := binary.LittleEndian.Uint32(first[len(headerMagic):]); n <= maxHeaderBytes {
		size += int(n) + checksumBytes
	}
	header := make([]byte, size)
	if _, err := io.ReadFull(r, header); err != nil {
		return 0, fmt.Errorf("read snapshot header: %w", err)
	}
	body := header[:max(size-checksumBytes, 0)]
	var stored snapshotHeader
	switch {
	case binary.LittleEndian.Uint64(header[len(body):]) != xxhash.Sum64(body):
		return 0, errors.New("checksum of the snapshot header does not match")
	case json.Unmarshal(body[len(first):], &stored) != nil:
		return 0, errors.New("the snapshot header is malformed")
	case !stored.matches(meta):
		return 0, errors.New("the snapshot's index, term or members differ from its header")
	}
	return int64(size), nil
}

// matches reports whether the header matches Raft's metadata.
func (s snapshotHeader) matches(m *raft.SnapshotMeta) bool {
	return s.Index == m.Index && s.Term == m.Term && s.ConfigurationIndex == m.ConfigurationIndex &&
		slices.Equal(s.Configuration.Servers, m.Configuration.Servers)
}
