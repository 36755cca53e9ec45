package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// Neither log store verifies a checksum when it reads an entry. Each entry therefore carries its
// own checksum, from the leader that created it to every disk and back. The checksum is stored in
// raft.Log.Extensions, which is meant for such data:
//
//	mark (1) | xxhash64 of index, term, type and data (8)
//
// Entries without a checksum were written by an older version and are accepted.
const (
	checksumMark   = 1
	checksumLength = 9
)

// errChecksum means that an entry differs from what was written.
var errChecksum = errors.New("checksum of the entry does not match")

func entryChecksum(e *raft.Log) uint64 {
	var header [8 + 8 + 1]byte // index, term, type
	binary.LittleEndian.PutUint64(header[:], e.Index)
	binary.LittleEndian.PutUint64(header[8:], e.Term)
	header[16] = byte(e.Type)
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(header[:])
	_, _ = d.Write(e.Data)
	return d.Sum64()
}

// addOrVerifyChecksum adds a checksum to e, or verifies the one that it has.
func addOrVerifyChecksum(e *raft.Log) error {
	if len(e.Extensions) > 0 {
		return verifyChecksum(e)
	}
	e.Extensions = binary.LittleEndian.AppendUint64(append(make([]byte, 0, checksumLength), checksumMark), entryChecksum(e))
	return nil
}

// verifyChecksum verifies the checksum of e, if it has one.
func verifyChecksum(e *raft.Log) error {
	x := e.Extensions
	if len(x) == 0 {
		return nil
	}
	if len(x) != checksumLength || x[0] != checksumMark || binary.LittleEndian.Uint64(x[1:]) != entryChecksum(e) {
		return fmt.Errorf("entry %d: %w", e.Index, errChecksum)
	}
	return nil
}

// checkEntry verifies the entry that was read at index.
func checkEntry(index uint64, e *raft.Log) error {
	if e.Index != index {
		return fmt.Errorf("entry %d: found entry %d in its place", index, e.Index)
	}
	return verifyChecksum(e)
}

// exitGoroutine terminates the calling goroutine of Raft after a fatal storage error. Raft must not
// continue, but returning an error would make it panic, which would hide the message for the
// operator. Store.Failed reports the cause.
func exitGoroutine() { runtime.Goexit() }

// sealValue adds a checksum to a value of the stable store. The checksum covers the key too,
// because a damaged key would make a vote disappear.
//
//	mark (1) | xxhash64 of key, 0 and value (8) | value
func sealValue(key, value []byte) []byte {
	sealed := binary.LittleEndian.AppendUint64([]byte{checksumMark}, valueChecksum(key, value))
	return append(sealed, value...)
}

// openValue verifies and removes the checksum that sealValue added. It sets unchecksummed if an
// older version wrote the value without one.
func openValue(key, sealed []byte) (value []byte, unchecksummed bool, err error) {
	if len(sealed) < checksumLength || sealed[0] != checksumMark {
		return sealed, true, nil
	}
	value = sealed[checksumLength:]
	if binary.LittleEndian.Uint64(sealed[1:]) != valueChecksum(key, value) {
		return nil, false, fmt.Errorf("checksum of %q does not match", key)
	}
	return value, false, nil
}

func valueChecksum(key, value []byte) uint64 {
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(key)
	_, _ = d.Write([]byte{0})
	_, _ = d.Write(value)
	return d.Sum64()
}
