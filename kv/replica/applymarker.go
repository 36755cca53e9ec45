package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Marker files in a data directory. Versions before 0.3 ignore them.
const (
	// NodeMarkerFile records the entry that the node is applying.
	NodeMarkerFile = "applying"
	// RecoverMarkerFile records the entry that a Recovery is applying.
	RecoverMarkerFile = "applying-recover"
)

// Interruption describes the attempts to apply a log entry during which the process exited.
type Interruption struct {
	Index, Term uint64        // position of the entry; Index is 0 if there was no interruption
	Attempts    int           // number of consecutive processes that exited in this entry
	Longest     time.Duration // longest attempt, in whole seconds
	Crashed     bool          // an attempt ended with a panic or a fatal error of the Go runtime
}

// A marker file holds markerMagic and two records of little-endian 64-bit words. After a
// crash the Go runtime appends its stack traces.
const (
	markerMagic = "PINGDAP1"

	// Offsets of the fields within a record.
	fieldIndex    = 0
	fieldTerm     = 8
	fieldAttempts = 16
	fieldSeconds  = 24
	fieldCrashed  = 32
	recordBytes   = 40

	currentRecord = len(markerMagic)            // the entry that this process is applying
	earlierRecord = currentRecord + recordBytes // the entry in which earlier processes exited
	markerBytes   = earlierRecord + recordBytes
)

// applyMarker records in a file which log entry is being applied, so that the next
// process can name the entry in which this one exited.
//
// A process that runs out of memory or receives SIGKILL runs no more code, so the record
// must be written before each entry. A system call for each entry would slow down all
// writes. The file is therefore mapped into memory: an update is a store to a page of the
// kernel's cache, and that page outlives the process.
//
// The record alone cannot distinguish a crash from a kill. So the file is also the runtime's crash
// output, whose first stack trace shows whether the process crashed in the entry. A process
// has only one crash output: it belongs to the marker that was opened last.
//
// The page does not outlive a power cut. After one, the file may name an entry that was
// completed up to half a minute earlier. This looks like one brief attempt, which is never
// a reason to drop an entry (see Suspect.Likely). Records that would be such a reason are
// synced when they are cleared.
//
// A store to the page raises SIGBUS if the file system has failed, or if it is full and
// copies on write. The marker then stops recording, and the node continues.
//
// The zero value records nothing. All methods are safe for concurrent use.
type applyMarker struct {
	mu       sync.Mutex
	page     []byte        // the mapped file; nil after a fault and after close
	applying bool          // between begin and end
	closing  bool          // end has to unmap the file
	earlier  uint64        // index in the earlier record; 0 once that entry is applied
	duration time.Duration // in the current record
}

// readInterruption returns the interruption that a marker file records. A file that is
// missing or malformed records none.
func readInterruption(path string) Interruption {
	b, err := os.ReadFile(path)
	if err != nil || len(b) < markerBytes || string(b[:len(markerMagic)]) != markerMagic {
		return Interruption{}
	}
	last, earlier := parseRecord(b[currentRecord:]), parseRecord(b[earlierRecord:])
	if last.Index == 0 {
		return earlier
	}
	last.Attempts, last.Crashed = 1, crashedInApply(b[markerBytes:])
	if last.Index == earlier.Index && last.Term == earlier.Term {
		last.Attempts += earlier.Attempts
		last.Longest = max(last.Longest, earlier.Longest)
		last.Crashed = last.Crashed || earlier.Crashed
	}
	return last
}

// crashedInApply reports whether the runtime's crash output shows that the goroutine which
// applies entries has crashed.
func crashedInApply(output []byte) bool {
	for trace := range bytes.SplitSeq(output, []byte("\n\n")) {
		if bytes.HasPrefix(bytes.TrimSpace(trace), []byte("goroutine ")) {
			return bytes.Contains(trace, []byte(".(*applyWatch).Apply("))
		}
	}
	return false
}

func parseRecord(b []byte) Interruption {
	word := func(field int) uint64 { return binary.LittleEndian.Uint64(b[field:]) }
	return Interruption{
		Index: word(fieldIndex), Term: word(fieldTerm), Attempts: int(word(fieldAttempts)),
		Longest: time.Duration(word(fieldSeconds)) * time.Second, Crashed: word(fieldCrashed) != 0,
	}
}

// openApplyMarker creates or resets the marker file at path. The file keeps the earlier
// interruption until its entry has been applied. After an error the returned marker records
// nothing.
func openApplyMarker(path string, earlier Interruption) (*applyMarker, error) {
	content := make([]byte, markerBytes)
	copy(content, markerMagic)
	put := func(field int, v uint64) { binary.LittleEndian.PutUint64(content[earlierRecord+field:], v) }
	put(fieldIndex, earlier.Index)
	put(fieldTerm, earlier.Term)
	put(fieldAttempts, uint64(earlier.Attempts))
	put(fieldSeconds, uint64(earlier.Longest/time.Second))
	if earlier.Crashed {
		put(fieldCrashed, 1)
	}

	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return &applyMarker{}, err
	}
	defer f.Close() // the mapping stays valid
	// Writing allocates the block, so a full disk is an error here and not a SIGBUS later.
	// Syncing prevents two power cuts from counting one stale record twice.
	_, err = f.Write(content)
	if err := errors.Join(err, f.Truncate(int64(markerBytes)), f.Sync()); err != nil {
		return &applyMarker{}, err
	}
	page, err := unix.Mmap(int(f.Fd()), 0, markerBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return &applyMarker{}, fmt.Errorf("map %s: %w", path, err)
	}
	_ = debug.SetCrashOutput(f, debug.CrashOptions{}) // without it a crash counts as a kill
	return &applyMarker{page: page, earlier: earlier.Index}, nil
}

// begin records that an entry is being applied.
func (m *applyMarker) begin(index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applying = true
	m.store(currentRecord+fieldTerm, term)
	m.store(currentRecord+fieldIndex, index)
}

// end records that the entry of begin has been applied. It syncs the file if the cleared record
// would be a reason to drop the entry: an earlier process exited in it, or it ran for so long that
// the node counted as stuck.
func (m *applyMarker) end(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applying = false
	m.store(currentRecord+fieldIndex, 0)
	appliedEarlier := m.earlier != 0 && index >= m.earlier
	if appliedEarlier {
		m.earlier = 0
		m.store(earlierRecord+fieldIndex, 0)
	}
	if m.duration > 0 {
		m.store(currentRecord+fieldSeconds, 0)
	}
	if (appliedEarlier || m.duration >= stuckAfter) && m.page != nil {
		_ = unix.Msync(m.page, unix.MS_SYNC) // at worst a stale record survives a power cut
	}
	m.duration = 0
	if m.closing {
		m.unmap()
	}
}

// setDuration records how long the current entry has been running.
func (m *applyMarker) setDuration(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.applying {
		m.duration = d
		m.store(currentRecord+fieldSeconds, uint64(d/time.Second))
	}
}

// close stops recording. An entry that is being applied stays recorded until it ends.
func (m *applyMarker) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closing = true
	if !m.applying {
		m.unmap()
	}
}

// store writes one word of the file. The caller holds m.mu.
func (m *applyMarker) store(offset int, v uint64) {
	if m.page == nil {
		return
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			m.unmap()
		}
	}()
	binary.LittleEndian.PutUint64(m.page[offset:], v)
}

// unmap releases the file. The caller holds m.mu.
func (m *applyMarker) unmap() {
	if m.page != nil {
		_ = unix.Munmap(m.page) // fails only for an address that is not mapped
		m.page = nil
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // cannot fail without a file
	}
}
