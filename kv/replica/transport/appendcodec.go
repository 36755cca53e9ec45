package transport

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// The messages of a Replication connection have the following fields. In a request, numbers are
// uvarints, and byte strings are prefixed with their length.
//
//	request   protocol version, term, previous index, previous term, commit index, number of entries;
//	          ID, address, leader; the entries
//	entry     index, term, type, seconds and nanoseconds of its time; data, extensions
//	response  term and last index (8 bytes each, little-endian), flags (1 byte)

// Limits of a request.
const (
	maxAppendEntries = 1 << 16
	maxHeaderField   = 4096
	maxEntryField    = math.MaxInt32
)

// writeAppendRequest writes a request and flushes w.
func writeAppendRequest(w *bufio.Writer, req *raft.AppendEntriesRequest) error {
	writeNumbers(w, uint64(req.ProtocolVersion), req.Term, req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex, uint64(len(req.Entries)))
	//lint:ignore SA1019 Raft still sets and reads Leader
	writeFields(w, req.ID, req.Addr, req.Leader)
	for _, e := range req.Entries {
		writeNumbers(w, e.Index, e.Term, uint64(e.Type), uint64(e.AppendedAt.Unix()), uint64(e.AppendedAt.Nanosecond()))
		writeFields(w, e.Data, e.Extensions)
	}
	return w.Flush() // returns the error of any write
}

func writeNumbers(w *bufio.Writer, numbers ...uint64) {
	b := w.AvailableBuffer()
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	_, _ = w.Write(b)
}

func writeFields(w *bufio.Writer, fields ...[]byte) {
	for _, f := range fields {
		writeNumbers(w, uint64(len(f)))
		_, _ = w.Write(f)
	}
}

// readAppendRequest reads a request, which shares no memory with in.
func readAppendRequest(in *bufio.Reader) (*raft.AppendEntriesRequest, error) {
	r := fieldReader{in: in}
	req := &raft.AppendEntriesRequest{}
	req.ProtocolVersion = raft.ProtocolVersion(r.numberUpTo(math.MaxUint8))
	req.Term = r.number()
	req.PrevLogEntry = r.number()
	req.PrevLogTerm = r.number()
	req.LeaderCommitIndex = r.number()
	entries := r.numberUpTo(maxAppendEntries)
	//lint:ignore SA1019 Raft still sets and reads Leader
	req.ID, req.Addr, req.Leader = r.field(maxHeaderField), r.field(maxHeaderField), r.field(maxHeaderField)
	for ; entries > 0 && r.err == nil; entries-- {
		req.Entries = append(req.Entries, &raft.Log{
			Index: r.number(), Term: r.number(), Type: raft.LogType(r.numberUpTo(math.MaxUint8)),
			AppendedAt: time.Unix(int64(r.number()), int64(r.numberUpTo(uint64(time.Second)-1))).UTC(),
			Data:       r.field(maxEntryField), Extensions: r.field(maxEntryField),
		})
	}
	if r.err != nil {
		return nil, fmt.Errorf("read entries: %w", r.err)
	}
	return req, nil
}

// fieldReader reads the numbers and byte strings of a request.
type fieldReader struct {
	in  *bufio.Reader
	err error // the first error; all later reads return zero values
}

func (r *fieldReader) number() uint64 { return r.numberUpTo(math.MaxUint64) }

func (r *fieldReader) numberUpTo(limit uint64) (n uint64) {
	if r.err == nil {
		n, r.err = binary.ReadUvarint(r.in)
	}
	if r.err == nil && n > limit {
		r.err = fmt.Errorf("number %d, limit %d", n, limit)
	}
	if r.err != nil {
		return 0
	}
	return n
}

func (r *fieldReader) field(limit uint64) (b []byte) {
	if size := r.numberUpTo(limit); size > 0 {
		b, r.err = readSized(r.in, int(size))
	}
	return b
}

// encodedResponse is the buffer for a response: term, last index and flags.
type encodedResponse [responseFlagsOffset + 1]byte

const responseFlagsOffset = 8 + 8

// Flags of a response.
const (
	flagSuccess = 1 << iota
	flagNoRetryBackoff
)

func (b *encodedResponse) write(w io.Writer, resp *raft.AppendEntriesResponse) error {
	binary.LittleEndian.PutUint64(b[:], resp.Term)
	binary.LittleEndian.PutUint64(b[8:], resp.LastLog)
	b[responseFlagsOffset] = 0
	if resp.Success {
		b[responseFlagsOffset] |= flagSuccess
	}
	if resp.NoRetryBackoff {
		b[responseFlagsOffset] |= flagNoRetryBackoff
	}
	_, err := w.Write(b[:])
	return err
}

// read reads a response. After an error it leaves resp unchanged, because Raft uses resp without
// checking the error.
func (b *encodedResponse) read(r io.Reader, resp *raft.AppendEntriesResponse) error {
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return fmt.Errorf("read AppendEntries response: %w", err)
	}
	resp.Term, resp.LastLog = binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])
	resp.Success = b[responseFlagsOffset]&flagSuccess != 0
	resp.NoRetryBackoff = b[responseFlagsOffset]&flagNoRetryBackoff != 0
	return nil
}
