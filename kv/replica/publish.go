package replica

import (
	"context"
	"encoding/binary"
	"time"

	"pingd/kv/replica/transport"
)

// OnPublish sets the function that delivers messages to the subscribers of this node.
// It returns how many there were, and must not block. Call OnPublish before Run.
func (r *Replica) OnPublish(f func(channel, payload []byte) int64) { r.publish.Store(&f) }

func (r *Replica) publishHere(channel, payload []byte) int64 {
	if f := r.publish.Load(); f != nil {
		return (*f)(channel, payload)
	}
	return 0
}

// Publish delivers a message to the subscribers of every node and returns how many
// there were on the nodes that answered. Messages do not go through the log: a node
// that is down misses them, as in Redis (PUBLISH). A silent node is sent the message, but
// is not waited for (see overdueAfter). After ErrLargeMessage no subscriber
// got the message.
func (r *Replica) Publish(ctx context.Context, channel, payload []byte) (int64, error) {
	msg := binary.AppendUvarint(make([]byte, 0, len(channel)+len(payload)+8), uint64(len(channel)))
	msg = append(append(msg, channel...), payload...)
	if len(msg) > transport.MaxFrame {
		return 0, ErrLargeMessage
	}
	type delivery struct {
		subscribers chan int64 // receives once
		overdue     time.Time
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
		if wait := patience(conn); err == nil && wait > 0 {
			deliveries = append(deliveries, delivery{subscribers, time.Now().Add(wait)})
		}
	}
	total := r.publishHere(channel, payload)
	for _, d := range deliveries {
		if len(d.subscribers) > 0 { // also if the wait for another node has used up the time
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

func (r *Replica) handlePublish(payload []byte, reply func(byte, []byte)) {
	size, n := binary.Uvarint(payload)
	if n <= 0 || size > uint64(len(payload)-n) {
		reply(transport.StatusError, nil)
		return
	}
	rest := payload[n:]
	got := r.publishHere(rest[:size:size], rest[size:])
	reply(transport.StatusOK, binary.AppendUvarint(nil, uint64(got)))
}
