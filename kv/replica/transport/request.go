package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Handler handles one request. It runs on the goroutine that reads the connection, so it must not
// block. Longer work belongs on other goroutines, whose number the handler has to limit. The
// handler may call reply at most once, from any goroutine, even after the connection has closed.
// reply takes ownership of its payload.
type Handler func(ctx context.Context, from Sender, kind byte, payload []byte, reply func(status byte, payload []byte))

// Sender is the node that sent a request, and the purpose of its connection.
type Sender struct {
	Identity
	Purpose Purpose
}

// Reply status bytes below 16 belong to this package.
const (
	StatusOK    = 0
	StatusError = 1 // the payload is the error's text
	StatusBusy  = 2 // the reply was dropped, because too many bytes are queued for this peer
)

// MaxFrame is the maximum payload of a request or a reply, in bytes. It exceeds the largest log
// entry. A larger frame closes the connection.
const MaxFrame = 80 << 20

// Limits of request connections.
const (
	maxBacklog     = 256 << 20 // bytes of queued requests
	maxReplies     = 128 << 20 // bytes of queued replies; more than MaxFrame
	maxBusyReplies = 1 << 20   // further bytes for StatusBusy replies, after which the connection is closed
	maxCalls       = 4096      // requests without a reply on one connection
)

// ErrLost means that the connection closed after a request was queued on it. The peer may have
// handled the request.
var ErrLost = errors.New("bus connection lost")

// ErrBusy means that a request was not sent, because too many earlier requests have no reply yet.
var ErrBusy = errors.New("bus connection has too many requests without a reply")

// RemoteError is an error that a peer has sent as its reply.
type RemoteError string

// Error returns the text as the peer sent it.
func (e RemoteError) Error() string { return string(e) }

// frameWriter sends frames in order from one goroutine, and combines all queued frames into one
// write. Its callers never wait for the network.
type frameWriter struct {
	conn net.Conn

	mu     sync.Mutex
	buf    []byte // the queued frames
	err    error  // why no more frames are sent
	wakeup chan struct{}
}

func newFrameWriter(c net.Conn) *frameWriter {
	return &frameWriter{conn: c, wakeup: make(chan struct{}, 1)}
}

// send queues one frame. After an error the frame will not be sent.
func (w *frameWriter) send(number uint64, kind byte, payload []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queue(number, kind, payload, maxBacklog)
}

// reply queues the reply to a request. If the queue is full, the peer gets StatusBusy instead.
// Closing the connection would not help: the peer would request the same large replies again, and
// on a slow network none would ever arrive.
func (w *frameWriter) reply(number uint64, status byte, payload []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.buf)+len(payload) > maxReplies {
		status, payload = StatusBusy, nil
	}
	// After an error, the peer sees the connection close.
	_ = w.queue(number, status, payload, maxReplies+maxBusyReplies)
}

// queue queues one frame, or closes the connection if more than limit bytes would be queued. The
// caller holds w.mu.
func (w *frameWriter) queue(number uint64, kind byte, payload []byte, limit int) error {
	if w.err == nil && len(w.buf)+len(payload) > limit {
		w.err = errors.New("peer reads too slowly")
		_ = w.conn.Close()
	}
	if w.err != nil {
		return w.err
	}
	w.buf = appendFrameHeader(w.buf, len(payload), number, kind)
	w.buf = append(w.buf, payload...)
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
	return nil
}

// fail makes all further sends fail with err, and makes run return.
func (w *frameWriter) fail(err error) {
	w.mu.Lock()
	if w.err == nil {
		w.err = err
	}
	w.mu.Unlock()
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// run writes the queued frames until fail is called or a write fails.
func (w *frameWriter) run() {
	var spare []byte // the buffer of the previous write, which is reused unless it is large
	for range w.wakeup {
		w.mu.Lock()
		out, err := w.buf, w.err
		w.buf = spare[:0]
		w.mu.Unlock()
		if err != nil {
			return
		}
		if len(out) == 0 {
			spare = out
			continue // the previous write included this frame
		}
		if _, err := w.conn.Write(out); err != nil {
			w.fail(err)
			_ = w.conn.Close()
			return
		}
		spare = out
		if cap(spare) > 1<<20 {
			spare = nil
		}
	}
}

// serveRequests passes the requests on c to h until c closes.
func serveRequests(ctx context.Context, c net.Conn, peer Identity, p Purpose, h Handler) {
	w := newFrameWriter(c)
	var wg sync.WaitGroup
	wg.Go(w.run)
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := bufio.NewReaderSize(c, 64<<10)
	from := Sender{Identity: peer, Purpose: p}
	for {
		number, kind, payload, err := readFrame(r, MaxFrame)
		if err != nil {
			w.fail(err)
			_ = c.Close()
			return
		}
		h(ctx, from, kind, payload, func(status byte, payload []byte) {
			w.reply(number, status, payload)
		})
	}
}

// Client is a connection for sending requests to a peer. Replies may arrive in any order. A Client
// is safe for concurrent use.
type Client struct {
	Peer Identity

	conn   net.Conn
	writer *frameWriter

	mu         sync.Mutex
	lastNumber uint64
	calls      map[uint64]func(status byte, payload []byte, err error) // callbacks by request number
	err        error
	// unansweredSince is when the first request since the last reply was sent; zero if there is none.
	unansweredSince time.Time

	done chan struct{}
}

// Connect dials addr and returns a connection for requests.
func (b *Bus) Connect(ctx context.Context, addr string, p Purpose) (*Client, error) {
	c, peer, err := b.Dial(ctx, addr, p)
	if err != nil {
		return nil, err
	}
	cl := &Client{
		Peer: peer, conn: c, writer: newFrameWriter(c),
		calls: map[uint64]func(byte, []byte, error){},
		done:  make(chan struct{}),
	}
	// One spawn covers both goroutines, because the writer stops only when the reader does.
	if !b.spawn(func() {
		var wg sync.WaitGroup
		wg.Go(cl.writer.run)
		cl.readReplies()
		wg.Wait()
	}) {
		cl.Close()
		return nil, net.ErrClosed
	}
	return cl, nil
}

// Done returns a channel that is closed once the connection has closed.
func (cl *Client) Done() <-chan struct{} { return cl.done }

// UnansweredFor returns how long the peer has been silent since it was sent a request. Any reply
// resets the time, so a slow request does not count while other requests get replies.
func (cl *Client) UnansweredFor() time.Duration {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.unansweredSince.IsZero() {
		return 0
	}
	return time.Since(cl.unansweredSince)
}

// Close closes the connection. Calls in flight fail with ErrLost.
func (cl *Client) Close() { _ = cl.conn.Close() }

// Start sends a request without waiting. The callback then is called once, with the reply or with
// ErrLost, on the goroutine that reads the connection. If Start returns an error, the request was
// not sent and the callback is not called.
func (cl *Client) Start(kind byte, payload []byte, then func(status byte, payload []byte, err error)) error {
	cl.mu.Lock()
	if cl.err != nil {
		defer cl.mu.Unlock()
		return cl.err
	}
	if len(cl.calls) >= maxCalls {
		cl.mu.Unlock()
		return ErrBusy
	}
	cl.lastNumber++
	n := cl.lastNumber
	cl.calls[n] = then
	if cl.unansweredSince.IsZero() {
		cl.unansweredSince = time.Now()
	}
	cl.mu.Unlock()
	if err := cl.writer.send(n, kind, payload); err != nil {
		cl.mu.Lock()
		_, stillPending := cl.calls[n]
		delete(cl.calls, n)
		cl.mu.Unlock()
		if stillPending {
			return err
		}
	}
	return nil
}

// Call sends a request and waits until its reply arrives or ctx is done.
func (cl *Client) Call(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
	type result struct {
		status  byte
		payload []byte
		err     error
	}
	ch := make(chan result, 1)
	err := cl.Start(kind, payload, func(status byte, payload []byte, err error) {
		ch <- result{status, payload, err}
	})
	if err != nil {
		return nil, err
	}
	select {
	case res := <-ch:
		if res.err == nil && res.status != StatusOK {
			res.err = RemoteError(res.payload)
		}
		return res.payload, res.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (cl *Client) readReplies() {
	r := bufio.NewReaderSize(cl.conn, 64<<10)
	for {
		number, status, payload, err := readFrame(r, MaxFrame)
		if err != nil {
			cl.failAll(fmt.Errorf("%w: %w", ErrLost, err))
			return
		}
		cl.mu.Lock()
		then := cl.calls[number]
		delete(cl.calls, number)
		cl.unansweredSince = time.Time{}
		cl.mu.Unlock()
		if then != nil {
			then(status, payload, nil)
		}
	}
}

func (cl *Client) failAll(err error) {
	_ = cl.conn.Close()
	cl.writer.fail(err)
	cl.mu.Lock()
	cl.err = err
	calls := cl.calls
	cl.calls = nil
	cl.mu.Unlock()
	for _, then := range calls {
		then(0, nil, err)
	}
	close(cl.done)
}
