package replica

import (
	"context"
	"encoding/binary"
	"time"

	"pingd/kv/replica/transport"
)

// OnPublish sets the function that delivers a message to this node's subscribers and returns their
// number. The function must not block. Call OnPublish before Run.
func (r *Replica) OnPublish(f func(channel, payload []byte) int64) { r.onPublish.Store(&f) }

func (r *Replica) publishLocally(channel, payload []byte) int64 {
	if f := r.onPublish.Load(); f != nil {
		return (*f)(channel, payload)
	}
	return 0
}

// Publish delivers a message to the subscribers on every node, and returns the number of
// subscribers on the nodes that responded. Messages do not go through the log, so a node that is
// down misses them, as in Redis. An unresponsive node is sent the message but is not waited for
// (see overdueAfter). After ErrLargeMessage, no subscriber has received the message.
func (r *Replica) Publish(ctx context.Context, channel, payload []byte) (int64, error) {
	// The message is the length of the channel as a uvarint, the channel and the payload.
	msg := binary.AppendUvarint(make([]byte, 0, len(channel)+len(payload)+8), uint64(len(channel)))
	msg = append(append(msg, channel...), payload...)
	if len(msg) > transport.MaxFrame {
		return 0, ErrLargeMessage
	}
	type delivery struct {
		subscribers chan int64 // receives once
		overdue     time.Time  // when to stop waiting for the response
	}
	var deliveries []delivery
	for _, s := range r.members.Others() {
		conn := r.control.TryGetFirst(r.ctx, string(s.ID), string(s.Address), overdueAfter)
		if conn == nil {
			continue
		}
		subscribers := make(chan int64, 1)
		err := conn.Start(transport.KindPublish, msg, func(status byte, b []byte, err error) {
			var n uint64
			if err == nil && status == transport.StatusOK {
				n, _ = binary.Uvarint(b)
			}
			subscribers <- int64(n)
		})
		if wait := remainingWait(conn); err == nil && wait > 0 {
			deliveries = append(deliveries, delivery{subscribers: subscribers, overdue: time.Now().Add(wait)})
		}
	}
	total := r.publishLocally(channel, payload)
	for _, d := range deliveries {
		// A response that has arrived counts even if the wait for another node has used up the
		// time.
		if len(d.subscribers) > 0 {
			total += <-d.subscribers
			continue
		}
		select {
		case n := <-d.subscribers:
			total += n
		case <-time.After(time.Until(d.overdue)):
		case <-ctx.Done():
			return total, nil
		}
	}
	return total, nil
}

// handlePublish delivers a message from another node's Publish, and responds with the number of
// subscribers as a uvarint.
func (r *Replica) handlePublish(payload []byte, reply func(byte, []byte)) {
	size, n := binary.Uvarint(payload)
	if n <= 0 || size > uint64(len(payload)-n) {
		reply(transport.StatusError, nil)
		return
	}
	rest := payload[n:]
	got := r.publishLocally(rest[:size:size], rest[size:])
	reply(transport.StatusOK, binary.AppendUvarint(nil, uint64(got)))
}
