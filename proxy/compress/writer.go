package compress

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// Compressor compresses responses. Create it with New. It is safe for concurrent use.
type Compressor struct {
	options      Options
	free         [len(codings)]sync.Pool // idle Writers, by coding
	streamsInUse atomic.Int64            // counted against Options.Streams
	counters     counters
}

// counters holds the values of Stats.
type counters struct{ responses, in, out, passed, busy atomic.Int64 }

// Stats are totals over all responses.
type Stats struct {
	Responses int64 // responses that were compressed
	In, Out   int64 // their body bytes before and after compression
	Passed    int64 // responses left uncompressed because Options.Streams was reached
	Busy      int64 // responses being compressed now
}

// New returns a Compressor.
func New(o Options) (*Compressor, error) {
	c := &Compressor{options: o.withDefaults()}
	for _, coding := range c.options.Codings {
		if _, err := codings[coding].newEncoder(nil, c.options.Level); err != nil {
			return nil, fmt.Errorf("compress with %s at level %d: %w", coding, c.options.Level, err)
		}
	}
	return c, nil
}

// Stats returns the current totals.
func (c *Compressor) Stats() Stats {
	s := &c.counters
	return Stats{Responses: s.responses.Load(), In: s.in.Load(), Out: s.out.Load(), Passed: s.passed.Load(), Busy: s.busy.Load()}
}

// Writer compresses one body. The caller collects the output with Take and must call Release when
// done. A Writer is not safe for concurrent use.
type Writer struct {
	c       *Compressor
	coding  Coding
	encoder encoder
	out     output
	in      int64 // bytes written, before compression
}

// output buffers the compressed bytes until Take is called.
type output []byte

// Write implements io.Writer.
func (o *output) Write(p []byte) (int, error) {
	*o = append(*o, p...)
	return len(p), nil
}

// Writer returns a Writer for one of Options.Codings, or nil if the limit Options.Streams has been
// reached.
func (c *Compressor) Writer(coding Coding) *Writer {
	// A Writer counts against the limit according to the memory of its encoder. One Writer is
	// always allowed, however low the limit is.
	memory := codings[coding].memory
	if c.streamsInUse.Add(memory) > max(int64(c.options.Streams), memory) {
		c.streamsInUse.Add(-memory)
		c.counters.passed.Add(1)
		return nil
	}
	c.counters.busy.Add(1)
	w, ok := c.free[coding].Get().(*Writer)
	if !ok {
		w = &Writer{c: c, coding: coding}
		w.encoder, _ = codings[coding].newEncoder(&w.out, c.options.Level) // cannot fail: New has checked the level
	}
	return w
}

// Write compresses p, a part of the body.
func (w *Writer) Write(p []byte) {
	w.in += int64(len(p))
	_, _ = w.encoder.Write(p) // output.Write does not fail
}

// Flush makes Take return everything written so far.
func (w *Writer) Flush() { _ = w.encoder.Flush() }

// Close ends the body.
func (w *Writer) Close() { _ = w.encoder.Close() }

// Size returns the number of bytes that Take would return.
func (w *Writer) Size() int { return len(w.out) }

// Take returns the available output. It is valid until the next call of another method.
func (w *Writer) Take() []byte {
	p := w.out
	w.out = w.out[:0]
	w.c.counters.out.Add(int64(len(p)))
	return p
}

// Release returns the Writer for reuse. The body need not be complete.
func (w *Writer) Release() {
	c := w.c
	c.counters.responses.Add(1)
	c.counters.in.Add(w.in)
	w.in, w.out = 0, w.out[:0]
	w.encoder.Reset(&w.out)
	c.free[w.coding].Put(w)
	c.counters.busy.Add(-1)
	c.streamsInUse.Add(-codings[w.coding].memory)
}
