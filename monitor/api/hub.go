package api

import "sync"

const (
	maxViewers = 200
	// viewerQueue is how many messages a page may fall behind before it is disconnected. The page
	// then reconnects and receives the recent history in one message.
	viewerQueue = 16
)

// hub broadcasts messages to all open pages. The zero value is ready to use. It is safe for
// concurrent use.
type hub struct {
	mu      sync.Mutex
	viewers map[*viewer]struct{}
	closed  bool
}

// viewer is one open stream.
type viewer struct {
	queue chan *message // closed when the viewer is disconnected
}

// join adds a viewer. It returns nil if there are too many or the hub is closed.
func (h *hub) join() *viewer {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || len(h.viewers) >= maxViewers {
		return nil
	}
	if h.viewers == nil {
		h.viewers = map[*viewer]struct{}{}
	}
	v := &viewer{queue: make(chan *message, viewerQueue)}
	h.viewers[v] = struct{}{}
	return v
}

func (h *hub) leave(v *viewer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.viewers, v)
}

// send queues text for every viewer and disconnects those whose queue is full. text must not
// be modified afterwards.
func (h *hub) send(text []byte) {
	msg := &message{plain: text}
	h.mu.Lock()
	defer h.mu.Unlock()
	for v := range h.viewers {
		select {
		case v.queue <- msg:
		default:
			close(v.queue)
			delete(h.viewers, v)
		}
	}
}

func (h *hub) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.viewers)
}

// close disconnects all viewers and refuses new ones.
func (h *hub) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for v := range h.viewers {
		close(v.queue)
		delete(h.viewers, v)
	}
}
