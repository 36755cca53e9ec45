package pubsub

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// recorder is a Subscriber that records its messages.
type recorder struct {
	mu      sync.Mutex
	got     []string
	cut     string        // the reason for which the subscriber was disconnected
	arrived chan struct{} // receives a value for each call of Push or Cut
}

func newRecorder() *recorder { return &recorder{arrived: make(chan struct{}, 1<<16)} }

// Push records a message, which is a RESP array of bulk strings, as words separated by spaces.
func (r *recorder) Push(m []byte) {
	lines := strings.Split(string(m), "\r\n")
	var words []string
	for i := 2; i < len(lines); i += 2 { // skip the lines with the array's and the strings' lengths
		words = append(words, lines[i])
	}
	r.mu.Lock()
	r.got = append(r.got, strings.Join(words, " "))
	r.mu.Unlock()
	r.arrived <- struct{}{}
}

// Sees permits the subscriber to learn of every key.
func (r *recorder) Sees([]byte) bool { return true }

func (r *recorder) Cut(reason string) {
	r.mu.Lock()
	r.cut = reason
	r.mu.Unlock()
	r.arrived <- struct{}{}
}

// want waits for as many messages as are given, and compares them.
func (r *recorder) want(t *testing.T, messages ...string) {
	t.Helper()
	for range messages {
		<-r.arrived
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.got, messages) {
		t.Errorf("got  %q\nwant %q", r.got, messages)
	}
	r.got = nil
}

// noConfirmation is the callback for a subscription whose confirmation the test ignores.
func noConfirmation() {}

// A message reaches the subscribers of its channel and of all matching patterns, and the hub is
// idle again after all subscriptions have ended.
func TestHub(t *testing.T) {
	h := NewHub()
	a, b := newRecorder(), newRecorder()
	if !h.Idle() || h.Publish([]byte("c"), []byte("m")) != 0 {
		t.Error("a new hub is not idle")
	}
	joined := 0
	h.Subscribe(a, "c", func() { joined++ })
	h.Subscribe(b, "c", func() { joined++ })
	h.subscribePattern(a, "c*", func() { joined++ })
	h.subscribePattern(b, "[cd]", func() { joined++ })
	h.subscribePattern(b, "x*", func() { joined++ })
	if joined != 5 || h.Idle() {
		t.Errorf("%d joined", joined)
	}
	if n := h.Publish([]byte("c"), []byte("m")); n != 4 {
		t.Errorf("%d receivers", n)
	}
	a.want(t, "message c m", "pmessage c* c m")
	b.want(t, "message c m", "pmessage [cd] c m")
	if channels, patterns, _ := h.Counts(); channels != 1 || patterns != 3 {
		t.Errorf("%d channels, %d patterns", channels, patterns)
	}
	if got := h.Channels([]byte("x")); len(got) != 0 {
		t.Errorf("channels %v", got)
	}
	if got := h.Channels(nil); !slices.Equal(got, []string{"c"}) || h.subscribers([]byte("c")) != 2 {
		t.Errorf("channels %v", got)
	}
	h.CutAll("test")
	if a.cut != "test" || b.cut != "test" {
		t.Error("not cut")
	}
	h.Unsubscribe(a, "absent")
	h.unsubscribePattern(a, "absent")
	h.unsubscribePattern(a, "x*") // only b has subscribed to it
	h.Unsubscribe(a, "c")
	h.Unsubscribe(b, "c")
	h.unsubscribePattern(a, "c*")
	h.unsubscribePattern(b, "[cd]")
	h.unsubscribePattern(b, "x*")
	if channels, patterns, shards := h.Counts(); !h.Idle() || channels+patterns+shards != 0 {
		t.Error("subscriptions remain after all were ended")
	}
}

// startEvents returns an event queue that runs until the test ends.
func startEvents(t *testing.T, h *Hub) *Events {
	e := NewEvents(h)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); e.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return e
}

// Events are published on the channels that the flags of notify-keyspace-events select.
func TestEvents(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		h, r := NewHub(), newRecorder()
		e := startEvents(t, h)
		set := engine.Event{DB: 3, Class: engine.ClassString, Name: "set", Key: []byte("k")}
		e.Add([]engine.Event{set}) // without subscribers
		h.subscribePattern(r, "__key*", noConfirmation)
		e.Add([]engine.Event{set, {DB: 3, Class: engine.ClassGeneric, Name: "del", Key: []byte{}}})
		r.want(t, "pmessage __key* __keyspace@3__:k set", "pmessage __key* __keyevent@3__:set k",
			"pmessage __key* __keyspace@3__: del", "pmessage __key* __keyevent@3__:del ")
		e.Select("Eg")
		e.Add([]engine.Event{set, {DB: 3, Class: engine.ClassGeneric, Name: "del", Key: []byte("k")}})
		r.want(t, "pmessage __key* __keyevent@3__:del k")
		e.Select("")
		e.Add([]engine.Event{set})
		e.Select("KEA")
		e.Add([]engine.Event{{DB: 1, Class: engine.ClassGeneric, Name: "flushdb"}})
		r.want(t, "pmessage __key* __keyevent@1__:flushdb ")
		e.Add([]engine.Event{{DB: 1, Class: engine.ClassGeneric, Name: "flushall"}})
		for range engine.Databases { // FLUSHALL is reported once for each database
			<-r.arrived
		}
	})
}

// Add copies keys, and events stay in order.
func TestEventsCopyAndOrder(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		h, r := NewHub(), newRecorder()
		e := startEvents(t, h)
		h.subscribePattern(r, "__keyspace*", noConfirmation)
		key := []byte("0")
		var want []string
		for i := range 10 {
			key[0] = byte('0' + i)
			e.Add([]engine.Event{{Class: engine.ClassString, Name: "set", Key: key}})
			want = append(want, "pmessage __keyspace* __keyspace@0__:"+string(key)+" set")
		}
		key[0] = 'x'
		r.want(t, want...)
	})
}

// A queue that overflows disconnects all subscribers instead of omitting events.
func TestEventsOverflow(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		h, r := NewHub(), newRecorder()
		e := NewEvents(h) // not running: nothing is delivered
		h.Subscribe(r, "__keyevent@0__:del", noConfirmation)
		e.Add([]engine.Event{
			{Class: engine.ClassString, Name: "set", Key: make([]byte, maxQueuedBytes)},
			{Class: engine.ClassString, Name: "set", Key: []byte("k")},
		})
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); e.Run(ctx) }()
		<-r.arrived
		cancel()
		<-done
		if r.cut == "" {
			t.Error("not cut")
		}
	})
}

// BenchmarkEvents measures queueing and delivering an event that no subscription matches.
func BenchmarkEvents(b *testing.B) {
	h := NewHub()
	h.subscribePattern(discard{}, "__keyspace@0__:app/*", noConfirmation)
	e := NewEvents(h)
	ev := []engine.Event{{Class: engine.ClassString, Name: "set", Key: []byte("key:12345678")}}
	b.ReportAllocs()
	for b.Loop() {
		e.Add(ev)
		e.mu.Lock()
		q := e.queue
		e.queue = eventQueue{events: q.events[:0], keys: q.keys[:0]}
		e.mu.Unlock()
		e.deliver(q)
	}
}

type discard struct{}

func (discard) Push([]byte)      {}
func (discard) Cut(string)       {}
func (discard) Sees([]byte) bool { return true }
