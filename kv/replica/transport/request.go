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

// Handler answers one request. It runs on the goroutine that reads the connection, so
// it must not block: longer work belongs on other goroutines, whose number the handler
// limits. It may call reply at most once, from any goroutine, also after the connection
// has ended. reply owns its payload.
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
	StatusBusy  = 2 // there is a reply, but too many bytes wait for this peer already
)

// MaxFrame is the maximum size in bytes of the payload of a request or a reply: more
// than the largest log entry. A larger one ends the connection.
const MaxFrame = 80 << 20

// Limits of request connections.
const (
	maxBacklog     = 256 << 20 // bytes of requests that wait to be sent
	maxReplies     = 128 << 20 // bytes of replies that wait; more than one of MaxFrame
	maxBusyReplies = 1 << 20   // bytes of StatusBusy replies beyond that: then the connection is closed
	maxCalls       = 4096      // requests without a reply on one connection
)

// ErrLost: the connection ended after a request was passed to it. The peer may have
// handled it.
var ErrLost = errors.New("bus connection lost")

// ErrBusy: a request was not sent, because too many earlier ones have no reply yet.
var ErrBusy = errors.New("bus connection has too many requests without a reply")

// RemoteError is an error that a peer answered with.
type RemoteError string

// Error returns the text as the peer sent it.
func (e RemoteError) Error() string { return string(e) }

// writer sends frames in order from one goroutine, with one write for all that wait.
// Its callers never wait for the network.
type writer struct {
	c net.Conn

	mu      sync.Mutex
	buf     []byte
	err     error
	waiting chan struct{}
}

func newWriter(c net.Conn) *writer {
	return &writer{c: c, waiting: make(chan struct{}, 1)}
}

// send queues one frame. After an error the frame will not be sent.
func (w *writer) send(number uint64, kind byte, payload []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queue(number, kind, payload, maxBacklog)
}

// reply queues the reply to a request. If it does not fit, the peer gets StatusBusy
// instead. Closing the connection would not help: the peer would ask again for large
// replies over a slow network, and none would ever arrive.
func (w *writer) reply(number uint64, status byte, payload []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.buf)+len(payload) > maxReplies {
		status, payload = StatusBusy, nil
	}
	_ = w.queue(number, status, payload, maxReplies+maxBusyReplies) // the peer notices the end of the connection
}

// queue queues one frame, or closes the connection if more than limit bytes would wait.
// w.mu is held.
func (w *writer) queue(number uint64, kind byte, payload []byte, limit int) error {
	if w.err == nil && len(w.buf)+len(payload) > limit {
		w.err = errors.New("peer reads too slowly")
		_ = w.c.Close()
	}
	if w.err != nil {
		return w.err
	}
	w.buf = appendFrameHead(w.buf, len(payload), number, kind)
	w.buf = append(w.buf, payload...)
	select {
	case w.waiting <- struct{}{}:
	default:
	}
	return nil
}

// fail lets further sends fail with err, and ends run.
func (w *writer) fail(err error) {
	w.mu.Lock()
	if w.err == nil {
		w.err = err
	}
	w.mu.Unlock()
	select {
	case w.waiting <- struct{}{}:
	default:
	}
}

// run writes until fail.
func (w *writer) run() {
	var spare []byte
	for range w.waiting {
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
		if _, err := w.c.Write(out); err != nil {
			w.fail(err)
			_ = w.c.Close()
			return
		}
		spare = out
		if cap(spare) > 1<<20 {
			spare = nil
		}
	}
}

// serveRequests answers requests on c until c ends.
func serveRequests(ctx context.Context, c net.Conn, peer Identity, p Purpose, h Handler) {
	w := newWriter(c)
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

// Client is a connection for requests to a peer. It is safe for concurrent use. Replies
// may come in any order.
type Client struct {
	Peer Identity

	c net.Conn
	w *writer

	mu     sync.Mutex
	number uint64
	calls  map[uint64]func(status byte, payload []byte, err error)
	err    error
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
		Peer: peer, c: c, w: newWriter(c),
		calls: map[uint64]func(byte, []byte, error){},
		done:  make(chan struct{}),
	}
	// One call for both goroutines: the writer ends only with the reader.
	if !b.spawn(func() {
		var wg sync.WaitGroup
		wg.Go(cl.w.run)
		cl.read()
		wg.Wait()
	}) {
		cl.Close()
		return nil, net.ErrClosed
	}
	return cl, nil
}

// Done returns a channel that is closed once the connection has ended.
func (cl *Client) Done() <-chan struct{} { return cl.done }

// UnansweredFor returns for how long the peer has sent nothing although it was sent a request. Any reply
// resets the time, so a request that takes long does not count while others are answered.
func (cl *Client) UnansweredFor() time.Duration {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.unansweredSince.IsZero() {
		return 0
	}
	return time.Since(cl.unansweredSince)
}

// Close closes the connection. Calls in flight fail with ErrLost.
func (cl *Client) Close() { _ = cl.c.Close() }

// Start sends a request and returns. then is called once, on the goroutine that reads
// the connection, with the reply or with ErrLost. If Start returns an error, the
// request was not sent and then is not called.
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
	cl.number++
	n := cl.number
	cl.calls[n] = then
	if cl.unansweredSince.IsZero() {
		cl.unansweredSince = time.Now()
	}
	cl.mu.Unlock()
	if err := cl.w.send(n, kind, payload); err != nil {
		cl.mu.Lock()
		_, ours := cl.calls[n]
		delete(cl.calls, n)
		cl.mu.Unlock()
		if ours {
			return err
		}
	}
	return nil
}

// Call sends a request and waits for its reply or for the end of ctx.
func (cl *Client) Call(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
	type answer struct {
		status  byte
		payload []byte
		err     error
	}
	ch := make(chan answer, 1)
	err := cl.Start(kind, payload, func(status byte, payload []byte, err error) {
		ch <- answer{status, payload, err}
	})
	if err != nil {
		return nil, err
	}
	select {
	case a := <-ch:
		if a.err == nil && a.status != StatusOK {
			a.err = RemoteError(a.payload)
		}
		return a.payload, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (cl *Client) read() {
	r := bufio.NewReaderSize(cl.c, 64<<10)
	for {
		number, status, payload, err := readFrame(r, MaxFrame)
		if err != nil {
			cl.end(fmt.Errorf("%w: %w", ErrLost, err))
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

func (cl *Client) end(err error) {
	_ = cl.c.Close()
	cl.w.fail(err)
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
