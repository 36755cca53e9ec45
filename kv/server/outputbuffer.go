package server

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/server/settings"
)

// outputConfig configures an outputBuffer. All fields are required.
type outputConfig struct {
	send        func([]byte) error     // writes to the client; called by one goroutine at a time
	limit       func() *settings.Limit // returns the current limit on unsent messages
	cut         func(reason string)    // disconnects a client that exceeds the limit; must not block
	onSendError func()                 // called after messages could not be sent
	memory      *messageMemory         // shared by all clients
}

// messageMemory limits the total size of the messages that clients have not read yet. Above the
// limit, a client is disconnected if it has more than guaranteedMessageBytes unread.
type messageMemory struct {
	unread atomic.Int64
	limit  *atomic.Int64
}

// guaranteedMessageBytes is how much a client may leave unread, regardless of the other clients.
const guaranteedMessageBytes = 256 << 10

// outputBuffer orders the output for one client. Replies are written by the connection's owner.
// Messages are added by other goroutines at any time, and a goroutine that starts with the first
// message sends them.
//
// add and size are safe for concurrent use. Only the connection's owner calls the other methods.
type outputBuffer struct {
	cfg  outputConfig
	wake chan struct{} // capacity 1; nil until the first message
	done chan struct{} // closed when run returns

	mu        sync.Mutex
	idle      sync.Cond // signals that sending has become false
	sending   bool      // a goroutine is writing to the client
	pending   []byte    // messages not yet sent
	inFlight  int       // bytes of messages that are being sent
	softSince time.Time // when the soft limit was first exceeded; zero while it is not exceeded
	finished  bool      // further messages are ignored
}

// newOutputBuffer returns an empty outputBuffer.
func newOutputBuffer(cfg outputConfig) *outputBuffer {
	o := &outputBuffer{cfg: cfg}
	o.idle.L = &o.mu
	return o
}

// Write sends the pending messages and then b. It blocks until both have been sent.
func (o *outputBuffer) Write(b []byte) error {
	o.mu.Lock()
	for o.sending {
		o.idle.Wait()
	}
	o.sending = true
	messages := o.takePending(nil)
	o.mu.Unlock()
	var err error
	if len(messages) > 0 {
		err = o.cfg.send(messages)
	}
	if err == nil {
		err = o.cfg.send(b)
	}
	o.endSend()
	return err
}

// tryBeginSend reserves the socket, so that the caller can write to it directly until endSend. It
// returns false if messages are pending or being sent.
func (o *outputBuffer) tryBeginSend() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.sending || len(o.pending) > 0 {
		return false
	}
	o.sending = true
	return true
}

// endSend releases the socket, and wakes the sending goroutine if messages have arrived in the
// meantime.
func (o *outputBuffer) endSend() {
	o.mu.Lock()
	o.markSent()
	more := len(o.pending) > 0
	o.mu.Unlock()
	if more {
		o.wakeUp()
	}
}

// hadMessages reports whether a message was ever added.
func (o *outputBuffer) hadMessages() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wake != nil
}

// takePending returns the pending messages for sending, and collects further messages in spare. The
// caller holds o.mu.
func (o *outputBuffer) takePending(spare []byte) []byte {
	b := o.pending
	o.pending, o.inFlight = spare[:0], len(b)
	return b
}

// markSent records that a write has finished. The caller holds o.mu.
func (o *outputBuffer) markSent() {
	o.cfg.memory.unread.Add(-int64(o.inFlight))
	o.sending, o.inFlight = false, 0
	o.idle.Signal()
}

// add queues a copy of the message b without blocking. If push is set, the message's array type is
// changed to the push type of RESP3. A client that exceeds a limit is disconnected.
func (o *outputBuffer) add(b []byte, push bool) {
	o.mu.Lock()
	if o.finished {
		o.mu.Unlock()
		return
	}
	at := len(o.pending)
	o.pending = append(o.pending, b...)
	totalUnread := o.cfg.memory.unread.Add(int64(len(b)))
	if push {
		o.pending[at] = '>'
	}
	size := len(o.pending) + o.inFlight
	overOwnLimit := o.exceedsLimit(size)
	overSharedLimit := size > guaranteedMessageBytes && totalUnread > o.cfg.memory.limit.Load()
	if o.wake == nil {
		o.wake, o.done = make(chan struct{}, 1), make(chan struct{})
		go o.run() // finish waits for it
	}
	o.mu.Unlock()
	switch {
	case overOwnLimit:
		o.cfg.cut("unread output exceeds client-output-buffer-limit pubsub")
	case overSharedLimit:
		o.cfg.cut(fmt.Sprintf("client has not read %d KB of messages, and others need the memory", size>>10))
	}
	o.wakeUp()
}

// size returns the bytes of messages not yet sent.
func (o *outputBuffer) size() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.pending) + o.inFlight
}

// exceedsLimit reports whether size bytes of messages violate the client-output-buffer-limit of the
// class pubsub. The caller holds o.mu.
func (o *outputBuffer) exceedsLimit(size int) bool {
	limit := o.cfg.limit()
	if limit.Hard > 0 && int64(size) > limit.Hard {
		return true
	}
	if limit.Soft == 0 || int64(size) <= limit.Soft {
		o.softSince = time.Time{}
		return false
	}
	now := time.Now()
	if o.softSince.IsZero() {
		o.softSince = now
	}
	return now.Sub(o.softSince) > time.Duration(limit.SoftSeconds)*time.Second
}

func (o *outputBuffer) wakeUp() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// run sends messages until finish is called or sending fails.
func (o *outputBuffer) run() {
	defer close(o.done)
	var spare []byte
	for range o.wake {
		o.mu.Lock()
		if o.sending { // endSend wakes this goroutine again
			o.mu.Unlock()
			continue
		}
		b, finished := o.takePending(spare), o.finished
		o.sending = len(b) > 0
		o.mu.Unlock()
		if len(b) > 0 {
			err := o.cfg.send(b)
			o.mu.Lock()
			o.markSent()
			o.mu.Unlock()
			if err != nil {
				o.cfg.onSendError()
				return
			}
		}
		if finished {
			return
		}
		spare = b[:0]
		if cap(b) > maxReusedBuffer {
			spare = nil
		}
	}
}

// finish makes the buffer ignore further messages, and waits until the pending messages have been
// sent.
func (o *outputBuffer) finish() {
	o.mu.Lock()
	o.finished = true
	running := o.wake != nil
	o.mu.Unlock()
	if running {
		o.wakeUp()
		<-o.done
	}
	o.mu.Lock()
	o.cfg.memory.unread.Add(-int64(len(o.pending))) // could not be sent
	o.pending = nil
	o.mu.Unlock()
}
