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

// The messages of a Replication connection. In a request, numbers are uvarints, and bytes follow their
// length.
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
	req.ProtocolVersion = raft.ProtocolVersion(r.upTo(math.MaxUint8))
	req.Term, req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = r.number(), r.number(), r.number(), r.number()
	entries := r.upTo(maxAppendEntries)
	//lint:ignore SA1019 Raft still sets and reads Leader
	req.ID, req.Addr, req.Leader = r.field(maxHeaderField), r.field(maxHeaderField), r.field(maxHeaderField)
	for ; entries > 0 && r.err == nil; entries-- {
		req.Entries = append(req.Entries, &raft.Log{
			Index: r.number(), Term: r.number(), Type: raft.LogType(r.upTo(math.MaxUint8)),
			AppendedAt: time.Unix(int64(r.number()), int64(r.upTo(uint64(time.Second)-1))).UTC(),
			Data:       r.field(maxEntryField), Extensions: r.field(maxEntryField),
		})
	}
	if r.err != nil {
		return nil, fmt.Errorf("read entries: %w", r.err)
	}
	return req, nil
}

// fieldReader reads the parts of a request.
type fieldReader struct {
	in  *bufio.Reader
	err error // the first one; everything read after it is zero
}

func (r *fieldReader) number() uint64 { return r.upTo(math.MaxUint64) }

func (r *fieldReader) upTo(limit uint64) (n uint64) {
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
	if size := r.upTo(limit); size > 0 {
		b, r.err = readSized(r.in, int(size))
	}
	return b
}

// encodedResponse is the buffer for a response.
type encodedResponse [8 + 8 + 1]byte

// Flags of a response.
const (
	flagSuccess = 1 << iota
	flagNoRetryBackoff
)

func (b *encodedResponse) write(w io.Writer, resp *raft.AppendEntriesResponse) error {
	binary.LittleEndian.PutUint64(b[:], resp.Term)
	binary.LittleEndian.PutUint64(b[8:], resp.LastLog)
	b[16] = 0
	if resp.Success {
		b[16] |= flagSuccess
	}
	if resp.NoRetryBackoff {
		b[16] |= flagNoRetryBackoff
	}
	_, err := w.Write(b[:])
	return err
}

// read leaves resp as it is after an error: Raft looks at it without asking for one.
func (b *encodedResponse) read(r io.Reader, resp *raft.AppendEntriesResponse) error {
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return fmt.Errorf("read the answer to entries: %w", err)
	}
	resp.Term, resp.LastLog = binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])
	resp.Success, resp.NoRetryBackoff = b[16]&flagSuccess != 0, b[16]&flagNoRetryBackoff != 0
	return nil
}
