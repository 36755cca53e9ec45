package proposer

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// Status bytes of the responses to transport.KindWrite and transport.KindRead, in addition to
// transport.StatusOK.
const (
	StatusRetry       = 16 // not applied, for example because the receiver is not the leader
	StatusUncertain   = 17 // leadership was lost; the sender retries with the same frame number
	StatusRepliesGone = 18 // applied earlier, but the replies are no longer stored
	StatusMalformed   = 19 // the frame could not be decoded
	StatusRefused     = 20 // not applied, and a retry will not help; the payload is the reason
	StatusTooLarge    = 21 // the replies to these reads do not fit into a frame
)

var (
	errRetry     = errors.New("not applied: send again")
	errUncertain = errors.New("may be applied: send the same number again")
	errMalformed = errors.New("the leader cannot read the frame")
	errTooLarge  = errors.New("replies do not fit into a frame")
)

// FitsFrame reports whether r is small enough to be sent to another node. An oversized frame would
// close the connection and fail all other requests on it.
func FitsFrame(r *engine.Replies) bool {
	return len(r.Buf)+binary.MaxVarintLen64*(r.Len()+1) <= transport.MaxFrame
}

// errConnBusy means that the leader dropped the reply, because too many other replies are waiting
// to be sent to this node.
var errConnBusy = errors.New("too many replies are in flight: send the same number again")

// leaderConn is a connection to the leader. Writes and reads use separate connections, so that the
// response to a write is not queued after megabytes of read replies.
type leaderConn struct {
	conn       *transport.Client
	addr       string
	cancelDial context.CancelFunc // set while a dial is in progress
}

// dialWait is the timeout for connecting to the leader.
const dialWait = time.Second

// connect returns the open connection in l. If there is none, it starts dialing addr and returns
// nil.
func (pr *Proposer) connect(ctx context.Context, l *leaderConn, addr string) *transport.Client {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if l.conn != nil {
		select {
		case <-l.conn.Done():
			l.conn = nil
		default:
			return l.conn
		}
	}
	if l.cancelDial != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialWait)
	l.addr, l.cancelDial = addr, cancel
	pr.cfg.Spawn(func() {
		defer cancel()
		conn, err := pr.cfg.Bus.Connect(ctx, addr, transport.Forward)
		if err != nil {
			pr.cfg.Logger.Debug("could not connect to the leader", "addr", addr, "err", err)
			backoff.Sleep(ctx, retryInterval) // do not retry a refused dial in a busy loop
		}
		pr.mu.Lock()
		*l = leaderConn{conn: conn, addr: addr}
		if pr.closed && conn != nil {
			conn.Close()
		}
		pr.mu.Unlock()
		pr.Wake()
	})
	return nil
}

// connIndex returns the index in Proposer.conns of the connection for reads or for writes.
func connIndex(read bool) int {
	if read {
		return 1
	}
	return 0
}

// disconnect closes the connection in l unless it leads to addr. The frames in flight on that
// connection are then sent again to the new leader.
func (pr *Proposer) disconnect(l *leaderConn, addr string) {
	pr.mu.Lock()
	if l.cancelDial != nil && l.addr != addr {
		l.cancelDial() // a dial to an unresponsive leader would delay the connection to the next one
	}
	conn := l.conn
	if conn == nil || l.addr == addr {
		pr.mu.Unlock()
		return
	}
	l.conn = nil
	pr.mu.Unlock()
	conn.Close()
}

// disconnectAll calls disconnect for both connections. An empty addr closes both.
func (pr *Proposer) disconnectAll(addr string) {
	for i := range pr.conns {
		pr.disconnect(&pr.conns[i], addr)
	}
}

// forward sends waiting frames and queued proposals to the leader at addr.
func (pr *Proposer) forward(ctx context.Context, addr string) {
	for _, read := range [...]bool{false, true} {
		conn := pr.connect(ctx, &pr.conns[connIndex(read)], addr)
		if conn == nil {
			continue
		}
		inFlight := 0
		for _, f := range pr.frames {
			if f.read != read {
				continue
			}
			// A waiting frame is sent again. Reads also need room in the read window, which limits
			// the bytes of replies in flight.
			if !f.inFlight && (!read || pr.readWindow.allows(pr.frames, len(f.proposals))) {
				pr.send(conn, f)
			}
			inFlight++
		}
		for ; inFlight < maxInFlight; inFlight++ {
			f := pr.nextFrame(read)
			if f == nil {
				break
			}
			pr.send(conn, f)
		}
	}
}

// nextFrame builds a frame from the queued writes or reads. It returns nil if the queue is empty or
// the read window is full.
func (pr *Proposer) nextFrame(read bool) *frame {
	queue, limit := &pr.writes, math.MaxInt
	if read {
		queue, limit = &pr.reads, pr.readWindow.maxProposals()
		if !pr.readWindow.allows(pr.frames, limit) {
			return nil
		}
	}
	pr.mu.Lock()
	proposals := pr.takeProposals(queue, limit)
	pr.mu.Unlock()
	if len(proposals) == 0 {
		return nil
	}
	f := &frame{read: read}
	var origin fsm.Origin
	if !f.read {
		origin = pr.nextOrigin()
		f.number = origin.Number
	}
	f.encode(nil, proposals, origin)
	pr.frames = append(pr.frames, f)
	return f
}

// send sends f to the leader. The response is queued for the goroutine of Run.
func (pr *Proposer) send(conn *transport.Client, f *frame) {
	kind := byte(transport.KindWrite)
	if f.read {
		kind = transport.KindRead
	}
	f.inFlight = true
	err := conn.Start(kind, f.body, func(status byte, payload []byte, err error) {
		resp := response{f: f, err: err}
		if err == nil {
			switch status {
			case transport.StatusOK:
				resp.replies, resp.err = fsm.ParseReplies(payload)
			case StatusRetry:
				resp.err = errRetry
			case transport.StatusBusy:
				resp.err = errConnBusy
			case StatusRepliesGone:
				resp.err = fsm.ErrRepliesGone
			case StatusMalformed:
				resp.err = errMalformed
			case StatusTooLarge:
				resp.err = errTooLarge
			case StatusRefused:
				resp.err = refusedError(string(payload))
			default:
				resp.err = errUncertain
			}
		}
		pr.queueResponse(resp)
	})
	if err != nil {
		f.inFlight = false
	}
}
