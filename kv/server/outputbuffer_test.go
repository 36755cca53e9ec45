package server

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/server/settings"
)

// recordingBuffer is an output buffer that records the calls of its callbacks.
type recordingBuffer struct {
	*outputBuffer
	mu         sync.Mutex
	sent       strings.Builder
	cuts       int
	sendErrors int
}

// newRecordingBuffer returns a buffer with the given limit on unread messages. If send is nil, the
// output is recorded in sent.
func newRecordingBuffer(limit settings.Limit, send func([]byte) error) *recordingBuffer {
	r := &recordingBuffer{}
	sharedLimit := new(atomic.Int64)
	sharedLimit.Store(1 << 30)
	if send == nil {
		send = func(b []byte) error {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.sent.Write(b)
			return nil
		}
	}
	r.outputBuffer = newOutputBuffer(outputConfig{
		send:        send,
		limit:       func() *settings.Limit { return &limit },
		cut:         func(string) { r.cuts++ },
		onSendError: func() { r.sendErrors++ },
		memory:      &messageMemory{limit: sharedLimit},
	})
	return r
}

// Messages (add) and replies (Write) are sent in the order of the calls, and messages after finish
// are dropped. A message that is added as a push has its leading * changed to the > of RESP3.
func TestOutputBufferOrder(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := newRecordingBuffer(settings.Limit{}, nil)
		o.add([]byte("*1\r\n"), false /* push */)
		o.add([]byte("*2\r\n"), true /* push */)
		for i := range 100 {
			if i%10 == 0 { // earlier messages are sent first
				if err := o.Write([]byte{'0' + byte(i/10)}); err != nil {
					t.Fatal(err)
				}
				continue
			}
			o.add([]byte("."), false)
		}
		o.finish()
		o.add([]byte("late"), false)
		want := "*1\r\n>2\r\n"
		for i := range 10 {
			want += string(rune('0'+i)) + strings.Repeat(".", 9)
		}
		if got := o.sent.String(); got != want {
			t.Errorf("sent %q\nwant %q", got, want)
		}
	})
}

// Messages wait while a caller has reserved the socket with tryBeginSend, and tryBeginSend fails
// while messages are pending.
func TestOutputBufferWithReservedSocket(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := newRecordingBuffer(settings.Limit{}, nil)
		if !o.tryBeginSend() || o.tryBeginSend() || o.hadMessages() {
			t.Fatal("tryBeginSend must admit exactly one caller")
		}
		o.add([]byte("message"), false)
		synctest.Wait()
		if o.size() != len("message") {
			t.Error("a message overtakes the caller")
		}
		// Release the socket without waking the sending goroutine, so that the message stays
		// pending.
		o.outputBuffer.mu.Lock()
		o.outputBuffer.markSent()
		o.outputBuffer.mu.Unlock()
		if o.tryBeginSend() {
			t.Error("the caller overtakes a message")
		}
		o.endSend()
		if !o.hadMessages() {
			t.Error("hadMessages is false after a message")
		}
		o.finish()
		if got := o.sent.String(); got != "message" {
			t.Errorf("sent %q", got)
		}
	})
}

// A connection without messages needs no goroutine.
func TestOutputBufferWithoutMessages(t *testing.T) {
	o := newRecordingBuffer(settings.Limit{}, nil)
	for range 3 {
		if err := o.Write([]byte("x")); err != nil {
			t.Error(err)
		}
	}
	o.finish()
	if o.wake != nil || o.sent.String() != "xxx" {
		t.Errorf("sent %q", o.sent.String())
	}
}

// Replies and messages from many goroutines are each sent once and in one piece.
func TestOutputBufferConcurrently(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		o := newRecordingBuffer(settings.Limit{}, nil)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 500 {
					o.add([]byte("<message>"), false)
				}
			})
		}
		for range 500 {
			if err := o.Write([]byte("<reply>")); err != nil {
				t.Fatal(err)
			}
		}
		wg.Wait()
		o.finish()
		got := o.sent.String()
		if strings.Count(got, "<message>") != 2000 || strings.Count(got, "<reply>") != 500 || len(got) != 2000*9+500*7 {
			t.Errorf("%d messages, %d replies in %d bytes", strings.Count(got, "<message>"), strings.Count(got, "<reply>"), len(got))
		}
	})
}

// A failed reply is reported to the caller, and a failed message through onSendError.
func TestOutputBufferSendFails(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		bad := errors.New("bad")
		o := newRecordingBuffer(settings.Limit{}, func([]byte) error { return bad })
		if err := o.Write([]byte("x")); !errors.Is(err, bad) {
			t.Error(err)
		}
		o.add([]byte("x"), false)
		o.finish() // must return
		if o.sendErrors != 1 {
			t.Errorf("onSendError was called %d times, want 1", o.sendErrors)
		}
	})
}

// A client is disconnected (cut) as soon as it exceeds the hard limit, or after it has exceeded the
// soft limit for longer than SoftSeconds.
func TestOutputBufferLimits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		reading := make(chan struct{}) // closed when the client begins to read
		o := newRecordingBuffer(settings.Limit{Hard: 10}, func([]byte) error { <-reading; return nil })
		o.add(make([]byte, 10), false)
		synctest.Wait()
		if o.cuts != 0 || o.size() != 10 {
			t.Errorf("%d cuts at the limit", o.cuts)
		}
		o.add(make([]byte, 1), false)
		if o.cuts != 1 {
			t.Error("not cut above the limit")
		}
		close(reading)
		o.finish()
		if o.size() != 0 {
			t.Errorf("%d bytes left", o.size())
		}
	})
	testkit.Simulate(t, func(t *testing.T) {
		reading := make(chan struct{})
		o := newRecordingBuffer(settings.Limit{Soft: 10, SoftSeconds: 60}, func([]byte) error { <-reading; return nil })
		o.add(make([]byte, 11), false)
		<-time.After(time.Minute)
		o.add(make([]byte, 1), false)
		if o.cuts != 0 {
			t.Error("cut too early")
		}
		<-time.After(time.Second)
		o.add(make([]byte, 1), false)
		if o.cuts != 1 {
			t.Error("not cut")
		}
		close(reading)
		o.finish()
	})
}

// A reply above the limit of the class normal closes only its own connection.
func TestOutputBufferLimitAppliesToReplies(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CONFIG SET client-output-buffer-limit \"normal 200000 0 0\"", "+OK\r\n")
		client.exchange("SETRANGE small 99999 x", ":100000\r\n")
		client.exchange("SETRANGE large 299999 x", ":300000\r\n")
		other := srv.dial()
		other.exchange("GET small", "$100000\r\n"+strings.Repeat("\x00", 99999)+"x\r\n")
		other.send("GET large\r\n")
		other.wantClosed()
		client.exchange("PING", "+PONG\r\n")
	})
}

// Unread messages of all clients together are limited. Clients with few unread messages keep their
// connections.
func TestMessagesOfAllClientsAreBounded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		reading := make(chan struct{})
		var shared *messageMemory
		clients := make([]*recordingBuffer, 20)
		for i := range clients {
			clients[i] = newRecordingBuffer(settings.Limit{}, func([]byte) error { <-reading; return errors.New("closed") })
			if i > 0 {
				clients[i].cfg.memory = shared
			}
			shared = clients[i].cfg.memory
		}
		shared.limit.Store(1 << 20)
		for range 10 {
			for i, c := range clients {
				if c.cuts == 0 {
					c.add(make([]byte, 1000+100_000*(i%2)), false) // odd clients get large messages
				}
			}
		}
		for i, c := range clients {
			if few := i%2 == 0; few != (c.cuts == 0) {
				t.Errorf("client %d has %d bytes, closed: %t", i, c.size(), c.cuts > 0)
			}
		}
		if n := shared.unread.Load(); n > 4<<20 {
			t.Errorf("%d bytes are unread", n)
		}
		close(reading)
		for _, c := range clients {
			c.finish()
		}
		if n := shared.unread.Load(); n != 0 {
			t.Errorf("%d bytes are still counted after all clients have closed", n)
		}
	})
}
