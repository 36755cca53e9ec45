package sentinel

import (
	"sync"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
)

// hub delivers events to the clients that have subscribed to them.
type hub struct {
	mu      sync.Mutex
	clients map[*client]struct{} // clients that have ever subscribed
}

func newHub() *hub { return &hub{clients: map[*client]struct{}{}} }

// join adds a client before its first subscription.
func (h *hub) join(c *client) {
	h.mu.Lock()
	h.clients[c] = struct{}{}
	h.mu.Unlock()
}

// leave removes a client when its connection ends.
func (h *hub) leave(c *client) {
	h.mu.Lock()
	delete(h.clients, c)
	h.mu.Unlock()
}

// count returns the number of clients with a subscription.
func (h *hub) count() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.clients {
		if c.subs.count() > 0 {
			n++
		}
	}
	return n
}

// publish queues events for all subscribers. It does not wait for them.
func (h *hub) publish(events []Event) {
	if len(events) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.clients {
		c.queueEvents(events)
	}
}

// These limits bound the memory and CPU time that one subscriber can use.
const (
	maxSubscriptions = 1000
	maxChannelName   = 1024    // bytes
	maxPending       = 1 << 20 // bytes of unread messages
)

// subscriptions holds the subscriptions and queued messages of one client. It is safe for
// concurrent use.
type subscriptions struct {
	mu       sync.Mutex
	proto    uint8
	channels map[string]struct{}
	patterns map[string]struct{}
	pending  []byte // messages to be written
	overflow bool   // pending exceeded maxPending: the client is too slow
}

func (s *subscriptions) setProto(p uint8) {
	s.mu.Lock()
	s.proto = p
	s.mu.Unlock()
}

func (s *subscriptions) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.channels) + len(s.patterns)
}

// change subscribes to a channel or pattern, or unsubscribes from it, and returns the new number of
// subscriptions. ok is false if there are too many subscriptions or the name is too long.
func (s *subscriptions) change(isPattern, subscribe bool, name string) (count int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := &s.channels
	if isPattern {
		set = &s.patterns
	}
	switch _, has := (*set)[name]; {
	case subscribe && !has:
		if len(name) > maxChannelName || len(s.channels)+len(s.patterns) >= maxSubscriptions {
			return 0, false
		}
		if *set == nil {
			*set = map[string]struct{}{}
		}
		(*set)[name] = struct{}{}
	case !subscribe:
		delete(*set, name)
	}
	return len(s.channels) + len(s.patterns), true
}

// names returns the subscribed patterns if isPattern is true, and the subscribed channels
// otherwise.
func (s *subscriptions) names(isPattern bool) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := s.channels
	if isPattern {
		set = s.patterns
	}
	list := make([]string, 0, len(set))
	for name := range set {
		list = append(list, name)
	}
	return list
}

// queueMessages queues a message for each event that matches a subscription. It reports whether the
// client's writer has anything to do.
func (s *subscriptions) queueMessages(events []Event) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range events {
		if _, ok := s.channels[e.Channel]; ok {
			s.pending = appendMessage(s.pending, s.proto, "message", e.Channel, e.Text)
		}
		for p := range s.patterns {
			if glob.Match([]byte(p), []byte(e.Channel)) {
				s.pending = appendMessage(s.pending, s.proto, "pmessage", p, e.Channel, e.Text)
			}
		}
	}
	if len(s.pending) > maxPending {
		s.pending, s.overflow = nil, true
	}
	return len(s.pending) > 0 || s.overflow
}

// take returns the queued messages and removes them.
func (s *subscriptions) take() (pending []byte, overflow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pending, s.pending = s.pending, nil
	return pending, s.overflow
}

func appendMessage(dst []byte, proto uint8, parts ...string) []byte {
	dst = resp.AppendPush(dst, proto, len(parts))
	for _, p := range parts {
		dst = resp.AppendBulkString(dst, p)
	}
	return dst
}
