package loadgen

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pingd/integration/testkit/respclient"
)

// Round is one timed run of Redis commands. Each client has its own connection.
type Round struct {
	Addr     string
	Clients  int
	Commands func(client int) [][]string // the commands that a client cycles through; nil means INCR of its own key
	Pipeline int                         // number of commands in one write; 1 means no pipelining
	Replicas int                         // if above 0, each write is followed by WAIT for this many replicas
	Warm     time.Duration               // warm-up time, which is not measured
	For      time.Duration               // measured time
}

// Result summarizes a round.
type Result struct {
	Ops     float64 `json:"ops"` // operations per second
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`
	Max     float64 `json:"max_ms"`
	Samples uint64  `json:"samples"`
	All     uint64  `json:"-"` // all operations, including the warm-up; Samples counts only the measured ones
}

// NewResult summarizes the operations that h recorded over the given time.
func NewResult(h *Histogram, during time.Duration) Result {
	return Result{
		Ops: float64(h.Count()) / during.Seconds(),
		P50: Millis(h.Quantile(0.5)), P99: Millis(h.Quantile(0.99)), Max: Millis(h.Max()),
		Samples: h.Count(),
	}
}

// Millis converts a duration to milliseconds.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// ErrReplicas means that WAIT reported fewer replicas than requested.
var ErrReplicas = errors.New("too few replicas confirmed the write")

// Run runs the round. Any error reply ends it: a system that refuses writes is
// not measured.
func (r Round) Run(ctx context.Context) (Result, error) {
	conns := make([]*respclient.Conn, r.Clients)
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}()
	for i := range conns {
		c, err := respclient.Dial(ctx, r.Addr)
		if err != nil {
			return Result{}, fmt.Errorf("connect client %d: %w", i+1, err)
		}
		conns[i] = c
	}
	from := time.Now().Add(r.Warm)
	until := from.Add(r.For)
	var all Histogram
	var ops atomic.Uint64
	var errs []error
	var mu sync.Mutex // all, errs
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			h, err := r.runClient(ctx, c, r.encodeBatches(i), &ops, from, until)
			mu.Lock()
			defer mu.Unlock()
			all.Merge(h)
			errs = append(errs, err)
		})
	}
	wg.Wait()
	result := NewResult(&all, r.For)
	result.All = ops.Load()
	return result, errors.Join(errs...)
}

// replyTimeout limits the wait for a reply that is pending at the end of a round, so that a hung
// server cannot block the benchmark.
const replyTimeout = 10 * time.Second

// runClient sends one batch after another, and returns the latencies of the batches that complete
// between from and until. It adds all operations, including the warm-up, to ops.
func (r Round) runClient(ctx context.Context, c *respclient.Conn, batches [][]byte, ops *atomic.Uint64, from, until time.Time) (*Histogram, error) {
	h := new(Histogram)
	if err := c.SetDeadline(until.Add(replyTimeout)); err != nil {
		return h, err
	}
	for i := 0; ctx.Err() == nil; i++ {
		start := time.Now()
		if i > 0 && start.After(until) {
			return h, nil
		}
		if err := c.Send(batches[i%len(batches)]); err != nil {
			return h, fmt.Errorf("send: %w", err)
		}
		if err := r.readReplies(c); err != nil {
			return h, err
		}
		ops.Add(uint64(r.Pipeline))
		// An operation counts in the round in which it ended.
		if end := time.Now(); end.After(from) && end.Before(until) {
			h.RecordN(end.Sub(start), uint64(r.Pipeline))
		}
	}
	return h, ctx.Err()
}

// encodeBatches returns the pipelined batches that a client cycles through.
func (r Round) encodeBatches(client int) (batches [][]byte) {
	commands := [][]string{{"INCR", "bench:" + strconv.Itoa(client)}}
	if r.Commands != nil {
		commands = r.Commands(client)
	}
	// Add batches until one ends exactly with the last command, so that the batches can be
	// repeated.
	for next := 0; next > 0 || len(batches) == 0; {
		var batch []byte
		for range r.Pipeline {
			batch = respclient.AppendCommand(batch, commands[next]...)
			next = (next + 1) % len(commands)
		}
		if r.Replicas > 0 {
			batch = respclient.AppendCommand(batch, "WAIT", strconv.Itoa(r.Replicas), "0")
		}
		batches = append(batches, batch)
	}
	return batches
}

func (r Round) readReplies(c *respclient.Conn) error {
	for range r.Pipeline {
		if reply, err := c.Read(); err != nil {
			return fmt.Errorf("read reply: %w", err)
		} else if reply.Kind == '-' {
			return fmt.Errorf("read reply: %w", respclient.Error(reply.Text))
		}
	}
	if r.Replicas == 0 {
		return nil
	}
	n, err := c.ReadInt()
	if err != nil {
		return fmt.Errorf("read WAIT: %w", err)
	}
	if n < int64(r.Replicas) {
		return fmt.Errorf("wait for %d: %d have it: %w", r.Replicas, n, ErrReplicas)
	}
	return nil
}
