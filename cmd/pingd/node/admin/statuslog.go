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
	// logLargeStatus is the size in bytes from which only every tenth second is recorded:
	// memory is bounded, and an hour with gaps is more useful than a few full minutes.
	logLargeStatus = 64 << 10
)

// statusLog holds the status of the process for each second of the last hour. A monitor
// that was down, or could not reach the process, fills its gap from it.
//
// Each second is a line, "<unix seconds> <JSON>", and a minute of lines is one compressed
// block: successive statuses differ so little that a second takes a few hundred bytes. It
// is safe for concurrent use.
type statusLog struct {
	status func() ([]byte, error) // one line of JSON

	mu     sync.Mutex
	done   []logBlock // oldest first
	bytes  int        // of done
	open   logBlock
	buf    bytes.Buffer
	flater *flate.Writer
}

// logBlock holds the lines of the seconds from..to.
type logBlock struct {
	from, to int64
	packed   []byte
}

// run records each whole second until ctx ends.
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
		if large && next.Unix()%10 != 0 {
			continue // record would ignore it
		}
		if b, err := l.status(); err == nil {
			large = len(b) > logLargeStatus
			l.record(next.Unix(), b)
		}
	}
}

// record adds the status of unix second t. Seconds that are not newer than the last one
// are ignored.
func (l *statusLog) record(t int64, status []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open.to >= t && l.open.from != 0 || len(status) > logLargeStatus && t%10 != 0 {
		return
	}
	if l.open.from != 0 && t/logBlockSpan != l.open.from/logBlockSpan {
		l.seal()
	}
	if l.open.from == 0 {
		l.open.from = t
		l.buf.Reset()
		if l.flater == nil {
			l.flater, _ = flate.NewWriter(&l.buf, 3) // fails only for an invalid level
		} else {
			l.flater.Reset(&l.buf)
		}
	}
	l.open.to = t
	line := append(strconv.AppendInt(nil, t, 10), ' ')
	line = append(append(line, bytes.ReplaceAll(status, []byte("\n"), nil)...), '\n')
	_, _ = l.flater.Write(line) // writing to a bytes.Buffer never fails
}

// seal closes the open block, and drops the oldest ones beyond the limits.
func (l *statusLog) seal() {
	_ = l.flater.Close()
	l.open.packed = bytes.Clone(l.buf.Bytes())
	l.done = append(l.done, l.open)
	l.bytes += len(l.open.packed)
	l.open = logBlock{}
	for len(l.done) > logBlocks || l.bytes > logMaxBytes {
		l.bytes -= len(l.done[0].packed)
		l.done = append(l.done[:0], l.done[1:]...)
	}
}

// write writes the lines of the seconds from..to, oldest first.
func (l *statusLog) write(w io.Writer, from, to int64) error {
	for _, b := range l.blocks(from, to) {
		lines := bufio.NewReaderSize(flate.NewReader(bytes.NewReader(b.packed)), 64<<10)
		for {
			line, err := lines.ReadSlice('\n')
			whole := line
			for err == bufio.ErrBufferFull { // longer than the buffer
				whole = bytes.Clone(whole)
				line, err = lines.ReadSlice('\n')
				whole = append(whole, line...)
			}
			if err != nil {
				break // the open block has no end marker yet
			}
			number, _, _ := bytes.Cut(whole, []byte{' '})
			t, err := strconv.ParseInt(string(number), 10, 64)
			if err != nil || t < from || t > to {
				continue
			}
			if _, err := w.Write(whole); err != nil {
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
	for _, b := range l.done {
		if b.to >= from && b.from <= to {
			out = append(out, b)
		}
	}
	if b := l.open; b.from != 0 && b.to >= from && b.from <= to {
		_ = l.flater.Flush() // writing to a bytes.Buffer never fails
		b.packed = bytes.Clone(l.buf.Bytes())
		out = append(out, b)
	}
	return out
}

// size returns about how many bytes the log takes.
func (l *statusLog) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes + l.buf.Len()
}
