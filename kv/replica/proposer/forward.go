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

// Status bytes of the replies to transport.KindWrite and KindRead, beside
// transport.StatusOK.
const (
	StatusRetry       = 16 // not applied: this node does not lead
	StatusUncertain   = 17 // may be applied: leadership was lost meanwhile; send the same number again
	StatusRepliesGone = 18 // applied before, and the replies are gone
	StatusMalformed   = 19
	StatusRefused     = 20 // not applied, and a retry will not help; the payload says why
	StatusTooLarge    = 21 // the replies to these reads do not fit into a frame
)

var (
	errRetry     = errors.New("not applied: send again")
	errUncertain = errors.New("may be applied: send the same number again")
	errMalformed = errors.New("the leader cannot read the frame")
	errTooLarge  = errors.New("replies do not fit into a frame")
)

// FitsFrame reports whether replies can be sent to another node: a frame that is too
// large ends the connection, and the others on it are lost.
func FitsFrame(r *engine.Replies) bool {
	return len(r.Buf)+binary.MaxVarintLen64*(r.Len()+1) <= transport.MaxFrame
}

// errConnBusy: the leader dropped the reply because too many others wait to be sent to
// this node.
var errConnBusy = errors.New("too many replies are in flight: send the same number again")

// leaderConn is a connection to the leader. Writes and reads have one each, so that the
// answer to a write does not wait behind megabytes of replies to reads.
type leaderConn struct {
	conn     *transport.Client
	to       string
	stopDial context.CancelFunc // set while it is being dialed
}

// dialWait bounds connecting to the leader.
const dialWait = time.Second

// connect returns the connection of l to the leader, or starts to dial and returns nil.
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
	if l.stopDial != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialWait)
	l.to, l.stopDial = addr, cancel
	pr.cfg.Spawn(func() {
		defer cancel()
		conn, err := pr.cfg.Bus.Connect(ctx, addr, transport.Forward)
		if err != nil {
			pr.cfg.Logger.Debug("could not connect to the leader", "addr", addr, "err", err)
			backoff.Sleep(ctx, retryInterval) // do not retry a refused dial in a busy loop
		}
		pr.mu.Lock()
		*l = leaderConn{conn: conn, to: addr}
		if pr.closed && conn != nil {
			conn.Close()
		}
		pr.mu.Unlock()
		pr.Wake()
	})
	return nil
}

// connIndex returns the index in Proposer.conns of the connection for reads, or for
// writes.
func connIndex(read bool) int {
	if read {
		return 1
	}
	return 0
}

// disconnect closes the connection of l unless it is one to addr. Frames in flight on
// it fail, and are sent to the new leader.
func (pr *Proposer) disconnect(l *leaderConn, addr string) {
	pr.mu.Lock()
	if l.stopDial != nil && l.to != addr {
		l.stopDial() // a dial to a silent leader would keep this node from connecting to the next one
	}
	conn := l.conn
	if conn == nil || l.to == addr {
		pr.mu.Unlock()
		return
	}
	l.conn = nil
	pr.mu.Unlock()
	conn.Close()
}

// disconnectAll calls disconnect for both connections.
func (pr *Proposer) disconnectAll(addr string) {
	for i := range pr.conns {
		pr.disconnect(&pr.conns[i], addr)
	}
}

// forward sends queued proposals to the leader.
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

// nextFrame makes a frame of queued writes or reads; nil if there are none, or none
// that may be sent yet.
func (pr *Proposer) nextFrame(read bool) *frame {
	queue, limit := &pr.writes, math.MaxInt
	if read {
		queue, limit = &pr.reads, pr.readWindow.maxProposals()
		if !pr.readWindow.allows(pr.frames, limit) {
			return nil
		}
	}
	pr.mu.Lock()
	proposals := pr.take(queue, limit)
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
	f.fill(nil, proposals, origin)
	pr.frames = append(pr.frames, f)
	return f
}

// send sends f on a connection.
func (pr *Proposer) send(conn *transport.Client, f *frame) {
	kind := byte(transport.KindWrite)
	if f.read {
		kind = transport.KindRead
	}
	f.inFlight = true
	err := conn.Start(kind, f.body, func(status byte, payload []byte, err error) {
		a := answer{f: f, err: err}
		if err == nil {
			switch status {
			case transport.StatusOK:
				a.replies, a.err = fsm.ParseReplies(payload)
			case StatusRetry:
				a.err = errRetry
			case transport.StatusBusy:
				a.err = errConnBusy
			case StatusRepliesGone:
				a.err = fsm.ErrRepliesGone
			case StatusMalformed:
				a.err = errMalformed
			case StatusTooLarge:
				a.err = errTooLarge
			case StatusRefused:
				a.err = refused(string(payload))
			default:
				a.err = errUncertain
			}
		}
		pr.queueAnswer(a)
	})
	if err != nil {
		f.inFlight = false
	}
}
