package pubsub

import (
	"maps"
	"slices"

	"pingd/kv/resp"
)

// Session holds the subscriptions of one connection. Only the connection's goroutine may use it.
// Create it with NewSession.
type Session struct {
	hub   *Hub
	self  Subscriber
	names [3]map[string]struct{} // indexed by Kind
}

// Kind is the kind of a subscription.
type Kind uint8

// These kinds belong to SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE, respectively.
const (
	Channel Kind = iota
	Pattern
	Shard
)

// NewSession returns a session without subscriptions; messages go to self.
func NewSession(h *Hub, self Subscriber) Session { return Session{hub: h, self: self} }

// Count returns the number of subscriptions of a kind.
func (s *Session) Count(k Kind) int { return len(s.names[k]) }

// Total returns the number of all subscriptions.
func (s *Session) Total() int {
	return len(s.names[Channel]) + len(s.names[Pattern]) + len(s.names[Shard])
}

// confirmationCount returns the subscription count that a confirmation reports. As in Redis, shard
// channels are counted separately from channels and patterns.
func (s *Session) confirmationCount(k Kind) int {
	if k == Shard {
		return len(s.names[Shard])
	}
	return len(s.names[Channel]) + len(s.names[Pattern])
}

func (k Kind) commandName(subscribe bool) string {
	if subscribe {
		return [...]string{"subscribe", "psubscribe", "ssubscribe"}[k]
	}
	return [...]string{"unsubscribe", "punsubscribe", "sunsubscribe"}[k]
}

// Subscribe subscribes to each name in args. The confirmations are pushed like messages, so the
// caller must already have sent all earlier replies.
func (s *Session) Subscribe(k Kind, args [][]byte) {
	if s.names[k] == nil {
		s.names[k] = map[string]struct{}{}
	}
	for _, arg := range args {
		name := string(arg)
		confirm := func() { s.self.Push(s.appendConfirmation(nil, resp.RESP2, k, true /* subscribed */, &name)) }
		if _, ok := s.names[k][name]; ok {
			confirm()
			continue
		}
		s.names[k][name] = struct{}{}
		switch k {
		case Channel:
			s.hub.Subscribe(s.self, name, confirm)
		case Pattern:
			s.hub.subscribePattern(s.self, name, confirm)
		case Shard:
			s.hub.subscribeShard(s.self, name, confirm)
		}
	}
}

// Unsubscribe ends the subscriptions named in args, or all subscriptions of the kind if args is
// empty. It writes a confirmation for each to w.
func (s *Session) Unsubscribe(w *resp.Writer, k Kind, args [][]byte) {
	if len(args) == 0 {
		if len(s.names[k]) == 0 {
			w.Out = s.appendConfirmation(w.Out, w.Proto, k, false /* subscribed */, nil)
			return
		}
		for _, name := range slices.Sorted(maps.Keys(s.names[k])) {
			args = append(args, []byte(name))
		}
	}
	for _, arg := range args {
		name := string(arg)
		s.remove(k, name)
		w.Out = s.appendConfirmation(w.Out, w.Proto, k, false /* subscribed */, &name)
	}
}

func (s *Session) remove(k Kind, name string) {
	if _, ok := s.names[k][name]; !ok {
		return
	}
	delete(s.names[k], name)
	switch k {
	case Channel:
		s.hub.Unsubscribe(s.self, name)
	case Pattern:
		s.hub.unsubscribePattern(s.self, name)
	case Shard:
		s.hub.unsubscribeShard(s.self, name)
	}
}

// Leave ends all subscriptions without a reply.
func (s *Session) Leave() {
	for k := range s.names {
		for name := range s.names[k] {
			s.remove(Kind(k), name)
		}
	}
}

// appendConfirmation appends the reply that confirms one change of a subscription. name is nil if
// there was nothing to unsubscribe from.
func (s *Session) appendConfirmation(dst []byte, proto uint8, k Kind, subscribed bool, name *string) []byte {
	dst = resp.AppendPush(dst, proto, 3) // the command's name, the channel or pattern, and the count
	dst = resp.AppendBulkString(dst, k.commandName(subscribed))
	if name != nil {
		dst = resp.AppendBulkString(dst, *name)
	} else {
		dst = resp.AppendNull(dst, proto)
	}
	return resp.AppendInt(dst, int64(s.confirmationCount(k)))
}
