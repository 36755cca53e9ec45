package proxy

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/exchange"
)

const (
	flushSize  = 32 << 10 // a batch is flushed when it reaches this size
	maxPending = 128      // batches waiting to be written: 4 MiB
	flushEvery = 200 * time.Millisecond
)

// accessLog writes a line for each request. Lines are collected in memory and written in
// batches by one goroutine. If the writer is too slow, lines are dropped and counted;
// requests never wait. Create it with newAccessLog.
//
// The text format follows HAProxy's httplog. "-" marks a phase that the request did not reach.
//
//	127.0.0.1 [2026-11-24T00:15:54.123Z] app1 0.000/0.214/1.730/2.011 200 512 0/0 "ok" "GET example.com /path" 5e41ab087439611e shop
//	client    start                      backend                      status bytes          end  request                 id               service
//	                                     queue/connect/response/total in ms        retries/redispatches
type accessLog struct {
	w      io.Writer
	log    *slog.Logger
	format func([]byte, *exchange.Record, *timeFormatter) []byte

	pending chan []byte // batches to write
	free    chan []byte // written batches, for reuse
	dropped atomic.Int64

	mu     sync.Mutex   // protects shared
	shared *accessBatch // for callers without their own batch
}

// newAccessLog returns an accessLog that writes to w, as JSON or text, and reports lost
// lines to logger.
func newAccessLog(w io.Writer, json bool, logger *slog.Logger) *accessLog {
	l := &accessLog{
		w: w, log: logger, format: appendTextLine,
		pending: make(chan []byte, maxPending), free: make(chan []byte, maxPending),
	}
	if json {
		l.format = appendJSONLine
	}
	l.shared = l.NewBatch()
	return l
}

// accessBatch collects the lines of one goroutine, which must call Flush regularly. It never blocks
// and takes no lock.
type accessBatch struct {
	log        *accessLog
	lines      []byte
	count      int64 // number of lines
	timeFormat timeFormatter
}

// NewBatch returns an empty batch.
func (l *accessLog) NewBatch() *accessBatch { return &accessBatch{log: l} }

// Add adds a line for r.
func (b *accessBatch) Add(r *exchange.Record) {
	b.lines = b.log.format(b.lines, r, &b.timeFormat)
	b.count++
	if len(b.lines) >= flushSize {
		b.Flush()
	}
}

// Flush passes the lines to the writing goroutine. If that goroutine has fallen behind, the lines
// are dropped and counted.
func (b *accessBatch) Flush() {
	if len(b.lines) == 0 {
		return
	}
	lines, count := b.lines, b.count
	b.count = 0
	select {
	case b.log.pending <- lines:
	default:
		b.log.dropped.Add(count)
		b.lines = lines[:0]
		return
	}
	select {
	case b.lines = <-b.log.free:
	default:
		b.lines = make([]byte, 0, flushSize+1024) // with room for the line that crosses flushSize
	}
}

// Add adds a line for r. It may be called by any goroutine.
func (l *accessLog) Add(r *exchange.Record) {
	l.mu.Lock()
	l.shared.Add(r)
	l.mu.Unlock()
}

// Run writes batches until ctx is done, and then writes the batches that are still pending. The
// owners of other batches must flush them before ctx is done.
func (l *accessLog) Run(ctx context.Context) {
	tick := time.NewTicker(flushEvery)
	defer tick.Stop()
	for {
		select {
		case lines := <-l.pending:
			l.write(lines)
		case <-tick.C:
			l.flush()
		case <-ctx.Done():
			l.flush()
			for len(l.pending) > 0 {
				l.write(<-l.pending)
			}
			return
		}
	}
}

// flush flushes the shared batch and reports lost lines.
func (l *accessLog) flush() {
	l.mu.Lock()
	l.shared.Flush()
	l.mu.Unlock()
	if n := l.dropped.Swap(0); n > 0 {
		l.log.Warn("access log writer too slow, lines dropped", "lines", n)
	}
}

func (l *accessLog) write(lines []byte) {
	if _, err := l.w.Write(lines); err != nil {
		l.log.Warn("could not write the access log", "err", err)
	}
	select {
	case l.free <- lines[:0]:
	default:
	}
}
