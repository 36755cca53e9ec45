package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"pingd/kv/engine"
)

// A snapshot has two parts. The header holds the state outside the engine as JSON. It is followed
// by the engine's snapshot, which has its own checksum.
//
//	magic (8) | version (1) | length (4) | JSON | xxhash64 of the preceding bytes (8) | engine
//
// The version is the highest log format version among the applied entries, and at least 1. A
// program that does not support it refuses the snapshot.
const (
	snapshotMagic = "PINGDSNP"
	maxMeta       = 1 << 30
	// fixedHeaderBytes is the size of magic, version and length.
	fixedHeaderBytes = len(snapshotMagic) + 1 + 4
)

// ErrSnapshot is wrapped by the errors of Restore that are caused by the contents of the snapshot.
var ErrSnapshot = errors.New("snapshot is damaged or of an unknown version")

// snapshotMeta is the part of a snapshot outside the engine.
type snapshotMeta struct {
	level    uint8          // the version byte of the header
	Index    uint64         `json:"index"`
	Term     uint64         `json:"term"`
	Members  []NodeInfo     `json:"members"`
	Sessions []savedSession `json:"sessions"`

	// Removed holds the log time of the removal of each node whose sessions are still kept.
	Removed map[string]int64 `json:"left,omitempty"`
}

// savedSession is the stored form of a session: the replies to the recent groups of one process.
// Groups below Floor count as applied.
type savedSession struct {
	Node        string       `json:"node"`
	Incarnation uint64       `json:"incarnation"`
	Floor       uint64       `json:"floor"`
	Groups      []savedGroup `json:"frames"`
}

// savedGroup holds the replies to one group, as in engine.Replies. Gone is set if they were too
// large to keep.
type savedGroup struct {
	Number uint64 `json:"number"`
	Gone   bool   `json:"gone,omitempty"`
	Buf    []byte `json:"buf"`
	Ends   []int  `json:"ends"`
}

// Snapshot captures the state. It may be written while further entries are applied.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	var header bytes.Buffer
	if err := f.writeHeader(&header); err != nil {
		return nil, err
	}
	return &snapshot{header: header.Bytes(), engine: f.cfg.Engine.Snapshot()}, nil
}

func (f *FSM) writeHeader(w *bytes.Buffer) error {
	index, term := f.Applied()
	body, err := json.Marshal(snapshotMeta{Index: index, Term: term, Members: f.Members(), Sessions: f.sessions.save(), Removed: f.removed})
	if err != nil {
		return fmt.Errorf("encode snapshot header: %w", err)
	}
	w.WriteString(snapshotMagic)
	w.WriteByte(f.Level())
	w.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(body))))
	w.Write(body)
	w.Write(binary.LittleEndian.AppendUint64(nil, xxhash.Sum64(w.Bytes())))
	return nil
}

// snapshot implements raft.FSMSnapshot.
type snapshot struct {
	header []byte
	engine *engine.Snapshot
}

// Persist writes the snapshot to sink and closes sink.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	w := bufio.NewWriterSize(sink, 256<<10)
	_, err := w.Write(s.header)
	if err == nil {
		_, err = s.engine.WriteTo(w)
	}
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

// Release frees the engine's snapshot.
func (s *snapshot) Release() { s.engine.Close() }

// ErrOldSnapshot is returned by Restore for a delayed snapshot that is older than the current
// state. Raft itself would install it and lose applied entries.
var ErrOldSnapshot = errors.New("snapshot is older than the applied entries")

// Restore replaces the complete state by a snapshot. After ErrOldSnapshot or ErrSnapshot, the state
// is unchanged.
func (f *FSM) Restore(rc io.ReadCloser) error {
	r := bufio.NewReaderSize(rc, 256<<10)
	header, err := readHeader(r)
	if err != nil {
		return err
	}
	if applied, _ := f.Applied(); header.Index < applied {
		return fmt.Errorf("restore snapshot of entry %d after entry %d: %w", header.Index, applied, ErrOldSnapshot)
	}
	if err := f.cfg.Engine.Restore(r); err != nil {
		return fmt.Errorf("restore engine: %w", err)
	}
	f.sessions, f.removed = loadSessions(header.Sessions), map[string]int64{}
	maps.Copy(f.removed, header.Removed)
	f.mu.Lock()
	clear(f.members)
	for _, n := range header.Members {
		f.members[n.Name] = n
	}
	f.mu.Unlock()
	f.broken = false
	f.level.Store(uint32(header.level))
	f.countRestore(header.Index)
	if f.cfg.OnRestore != nil {
		f.cfg.OnRestore()
	}
	f.progress.advance(header.Index, header.Term)
	f.cfg.OnChange()
	return nil
}

// SkipHeader returns the engine's part of the snapshot in r, and the snapshot's log format version.
// It returns ErrSnapshot if the header is damaged.
func SkipHeader(r io.Reader) (body io.Reader, level uint8, err error) {
	in := bufio.NewReaderSize(r, 256<<10)
	header, err := readHeader(in)
	if err != nil {
		return nil, 0, err
	}
	return in, header.level, nil
}

// SnapshotMembers returns the member records of the snapshot in r. It returns ErrSnapshot if the
// header is damaged.
func SnapshotMembers(r io.Reader) ([]NodeInfo, error) {
	header, err := readHeader(r)
	if err != nil {
		return nil, err
	}
	return header.Members, nil
}

// countRestore stops the node if it restores the same snapshot too often in a row.
func (f *FSM) countRestore(index uint64) {
	if index != f.lastRestored {
		f.lastRestored, f.restoreCount = index, 0
	}
	f.restoreCount++
	if f.restoreCount == maxRepeatedRestores {
		f.cfg.OnFailure(fmt.Errorf("install snapshot of entry %d: %w\nhint: restart this node", index, ErrSnapshotLoop))
	}
}

func readHeader(r io.Reader) (*snapshotMeta, error) {
	fixed := make([]byte, fixedHeaderBytes)
	if _, err := io.ReadFull(r, fixed); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	size := binary.LittleEndian.Uint32(fixed[len(snapshotMagic)+1:])
	version := fixed[len(snapshotMagic)]
	if string(fixed[:len(snapshotMagic)]) != snapshotMagic || size > maxMeta {
		return nil, ErrSnapshot
	}
	if version == 0 || version > Version {
		return nil, fmt.Errorf("%w: version %d, this program knows %d\nhint: run the newest version of pingd on every node", ErrSnapshot, version, Version)
	}
	buf := bytes.NewBuffer(fixed)
	// CopyN allocates memory only for the bytes that exist, even if the length field is corrupt.
	if _, err := io.CopyN(buf, r, int64(size)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	var sum [8]byte
	if _, err := io.ReadFull(r, sum[:]); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if binary.LittleEndian.Uint64(sum[:]) != xxhash.Sum64(buf.Bytes()) {
		return nil, fmt.Errorf("%w: wrong header checksum", ErrSnapshot)
	}
	m := &snapshotMeta{level: version}
	if err := json.Unmarshal(buf.Bytes()[fixedHeaderBytes:], m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return m, nil
}

// save returns the sessions in their stored form. It keeps the order of each node's sessions,
// because that order decides which session is dropped next.
func (s sessions) save() []savedSession {
	var list []savedSession
	for _, node := range slices.Sorted(maps.Keys(s)) {
		for _, r := range s[node] {
			saved := savedSession{Node: node, Incarnation: r.incarnation, Floor: r.floor}
			for _, n := range slices.Sorted(maps.Keys(r.groups)) {
				group := savedGroup{Number: n, Gone: r.groups[n] == nil}
				if !group.Gone {
					group.Buf, group.Ends = r.groups[n].Buf, r.groups[n].Ends
				}
				saved.Groups = append(saved.Groups, group)
			}
			list = append(list, saved)
		}
	}
	return list
}

func loadSessions(list []savedSession) sessions {
	s := sessions{}
	for _, saved := range list {
		r := &session{incarnation: saved.Incarnation, floor: saved.Floor, groups: map[uint64]*engine.Replies{}}
		for _, group := range saved.Groups {
			r.groups[group.Number] = nil
			if !group.Gone {
				r.groups[group.Number] = &engine.Replies{Buf: group.Buf, Ends: group.Ends}
			}
		}
		s[saved.Node] = append(s[saved.Node], r)
	}
	return s
}
