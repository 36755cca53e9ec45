package replica

import "sync"

// notifier signals changes to listeners. Several changes may arrive as one signal. Its
// zero value is ready for use, and it is safe for concurrent use.
type notifier struct {
	mu        sync.Mutex
	listeners map[chan struct{}]struct{}
}

// notify signals all listeners. It never blocks.
func (h *notifier) notify() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.listeners {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// listen returns a channel that receives after each later change. Its capacity is 1.
func (h *notifier) listen() chan struct{} {
	c := make(chan struct{}, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == nil {
		h.listeners = map[chan struct{}]struct{}{}
	}
	h.listeners[c] = struct{}{}
	return c
}

// unlisten removes a channel that listen has returned.
func (h *notifier) unlisten(c chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.listeners, c)
}
