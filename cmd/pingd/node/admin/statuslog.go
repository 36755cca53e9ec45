package admin

import (
	"bufio"
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"
)

const (
	logBlockSpan = 60      // seconds in a block
	logBlocks    = 61      // an hour, and the current minute
	logMaxBytes  = 8 << 20 // of compressed blocks
	// logLargeStatus is the status size in bytes above which only every tenth second is recorded.
	// Memory is bounded, and an hour with gaps is more useful than a few complete minutes.
	logLargeStatus   = 64 << 10
	logLargeInterval = 10 // seconds between the records of a large status
	logCompression   = 3  // the flate level
)

// statusLog holds the status of the process for each second of the last hour. A monitor
// that was down, or could not reach the process, fills its gap from it.
//
// Each second is a line, "<unix seconds> <JSON>", and a minute of lines is one compressed
// block: successive statuses differ so little that a second takes a few hundred bytes. It
// is safe for concurrent use.
type statusLog struct {
	status func() ([]byte, error) // returns the current status as one line of JSON

	mu          sync.Mutex
	sealed      []logBlock   // oldest first
	sealedBytes int          // total compressed size of sealed
	open        logBlock     // the block being written; from is 0 if there is none
	buf         bytes.Buffer // the compressed data of open
	compressor  *flate.Writer
}

// logBlock holds the lines of the seconds from..to.
type logBlock struct {
	from, to   int64
	compressed []byte
}

// run records the status at each full second until ctx ends.
func (l *statusLog) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	large := false
	for {
		now := time.Now()
		next := now.Truncate(time.Second).Add(time.Second)
		timer.Reset(time.Until(next))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if large && next.Unix()%logLargeInterval != 0 {
			continue // record would ignore it
		}
		if b, err := l.status(); err == nil {
			large = len(b) > logLargeStatus
			l.record(next.Unix(), b)
		}
	}
}

// record adds the status for Unix time t. It ignores a second that is not later than the previous
// second.
func (l *statusLog) record(t int64, status []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stale := l.open.from != 0 && t <= l.open.to
	thinnedOut := len(status) > logLargeStatus && t%logLargeInterval != 0
	if stale || thinnedOut {
		return
	}
	if l.open.from != 0 && t/logBlockSpan != l.open.from/logBlockSpan {
		l.seal()
	}
	if l.open.from == 0 {
		l.open.from = t
		l.buf.Reset()
		if l.compressor == nil {
			l.compressor, _ = flate.NewWriter(&l.buf, logCompression) // fails only for an invalid level
		} else {
			l.compressor.Reset(&l.buf)
		}
	}
	l.open.to = t
	line := append(strconv.AppendInt(nil, t, 10), ' ')
	line = append(append(line, bytes.ReplaceAll(status, []byte("\n"), nil)...), '\n')
	_, _ = l.compressor.Write(line) // writing to a bytes.Buffer never fails
}

// seal closes the open block, and drops the oldest blocks that exceed the limits.
func (l *statusLog) seal() {
	_ = l.compressor.Close()
	l.open.compressed = bytes.Clone(l.buf.Bytes())
	l.sealed = append(l.sealed, l.open)
	l.sealedBytes += len(l.open.compressed)
	l.open = logBlock{}
	for len(l.sealed) > logBlocks || l.sealedBytes > logMaxBytes {
		l.sealedBytes -= len(l.sealed[0].compressed)
		l.sealed = append(l.sealed[:0], l.sealed[1:]...)
	}
}

// write writes the lines of the seconds from..to, oldest first.
func (l *statusLog) write(w io.Writer, from, to int64) error {
	for _, b := range l.blocks(from, to) {
		lines := bufio.NewReaderSize(flate.NewReader(bytes.NewReader(b.compressed)), 64<<10)
		for {
			chunk, err := lines.ReadSlice('\n')
			line := chunk
			for err == bufio.ErrBufferFull { // longer than the buffer
				line = bytes.Clone(line)
				chunk, err = lines.ReadSlice('\n')
				line = append(line, chunk...)
			}
			if err != nil {
				break // the open block has no end marker yet
			}
			number, _, _ := bytes.Cut(line, []byte{' '})
			t, err := strconv.ParseInt(string(number), 10, 64)
			if err != nil || t < from || t > to {
				continue
			}
			if _, err := w.Write(line); err != nil {
				return fmt.Errorf("write status history: %w", err)
			}
		}
	}
	return nil
}

// blocks returns the blocks with any of the seconds from..to, including the open one.
func (l *statusLog) blocks(from, to int64) []logBlock {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []logBlock
	for _, b := range l.sealed {
		if b.to >= from && b.from <= to {
			out = append(out, b)
		}
	}
	if b := l.open; b.from != 0 && b.to >= from && b.from <= to {
		_ = l.compressor.Flush() // writing to a bytes.Buffer never fails
		b.compressed = bytes.Clone(l.buf.Bytes())
		out = append(out, b)
	}
	return out
}

// size returns the approximate memory use of the log, in bytes.
func (l *statusLog) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sealedBytes + l.buf.Len()
}
