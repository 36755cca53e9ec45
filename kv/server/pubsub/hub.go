package pubsub

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
)

// Subscriber is a connection that receives messages. The Hub compares subscribers by identity. It
// calls their methods with its lock held, so they must neither block nor call the Hub.
type Subscriber interface {
	// Push queues a message that is encoded for RESP2. It must copy the message.
	Push(message []byte)
	// Cut disconnects the subscriber because messages were lost.
	Cut(reason string)
	// Sees reports whether the subscriber may receive the keyspace events of a key.
	Sees(key []byte) bool
}

// Hub connects publishers with subscribers of channels and patterns (Redis
// commands SUBSCRIBE and PSUBSCRIBE). It is safe for concurrent use.
type Hub struct {
	active atomic.Int64 // the number of subscriptions; while it is 0, publishing takes no lock
	keys   keyFilter    // summarizes the subscriptions, so that most unwatched keyspace events are dropped early

	mu       sync.RWMutex
	channels map[string][]Subscriber
	shards   map[string][]Subscriber // shard channels (SSUBSCRIBE) have their own namespace
	patterns map[string]*pattern
}

// pattern is a glob pattern with its subscribers.
type pattern struct {
	prefix []byte // literal prefix, which excludes most patterns quickly
	glob   []byte
	subs   []Subscriber
}

// NewHub returns a hub without subscribers.
func NewHub() *Hub {
	return &Hub{channels: map[string][]Subscriber{}, shards: map[string][]Subscriber{}, patterns: map[string]*pattern{}}
}

// Idle reports whether there are no subscriptions.
func (h *Hub) Idle() bool { return h.active.Load() == 0 }

// Subscribe adds s to a channel that it is not yet subscribed to. It calls confirm with the lock
// held, so that the confirmation precedes the first message.
func (h *Hub) Subscribe(s Subscriber, channel string, confirm func()) {
	h.addToChannel(h.channels, s, channel, confirm)
}

// subscribeShard is like Subscribe, but for a shard channel.
func (h *Hub) subscribeShard(s Subscriber, channel string, confirm func()) {
	h.addToChannel(h.shards, s, channel, confirm)
}

func (h *Hub) addToChannel(channels map[string][]Subscriber, s Subscriber, name string, confirm func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	channels[name] = append(channels[name], s)
	h.keys.countChannel(name, 1)
	h.active.Add(1)
	confirm()
}

// Unsubscribe removes s from a channel.
func (h *Hub) Unsubscribe(s Subscriber, channel string) { h.removeFromChannel(h.channels, s, channel) }

// unsubscribeShard removes s from a shard channel.
func (h *Hub) unsubscribeShard(s Subscriber, channel string) {
	h.removeFromChannel(h.shards, s, channel)
}

func (h *Hub) removeFromChannel(channels map[string][]Subscriber, s Subscriber, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	remaining, found := removeSubscriber(channels[name], s)
	if !found {
		return
	}
	h.active.Add(-1)
	h.keys.countChannel(name, -1)
	channels[name] = remaining
	if len(remaining) == 0 {
		delete(channels, name)
	}
}

// subscribePattern is like Subscribe, but for a pattern.
func (h *Hub) subscribePattern(s Subscriber, p string, confirm func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.patterns[p] == nil {
		h.patterns[p] = &pattern{prefix: glob.Prefix([]byte(p)), glob: []byte(p)}
	}
	h.patterns[p].subs = append(h.patterns[p].subs, s)
	h.keys.countPrefix(string(h.patterns[p].prefix), 1)
	h.active.Add(1)
	confirm()
}

// unsubscribePattern removes s from a pattern.
func (h *Hub) unsubscribePattern(s Subscriber, p string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.patterns[p] == nil {
		return
	}
	remaining, found := removeSubscriber(h.patterns[p].subs, s)
	if !found {
		return
	}
	h.active.Add(-1)
	h.keys.countPrefix(string(h.patterns[p].prefix), -1)
	h.patterns[p].subs = remaining
	if len(remaining) == 0 {
		delete(h.patterns, p)
	}
}

// AllSubscriptions reports whether allowed returns true for every channel and pattern that s subscribes to.
func (h *Hub) AllSubscriptions(s Subscriber, allowed func(name string, pattern bool) bool) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, channels := range []map[string][]Subscriber{h.channels, h.shards} {
		for name, subs := range channels {
			if slices.Contains(subs, s) && !allowed(name, false) {
				return false
			}
		}
	}
	for name, p := range h.patterns {
		if slices.Contains(p.subs, s) && !allowed(name, true) {
			return false
		}
	}
	return true
}

func removeSubscriber(subs []Subscriber, s Subscriber) (remaining []Subscriber, found bool) {
	i := slices.Index(subs, s)
	if i < 0 {
		return subs, false
	}
	return slices.Delete(subs, i, i+1), true
}

// Publish delivers a message to the subscribers of channel and of every matching pattern, and
// returns the number of deliveries. It does not retain channel or payload.
func (h *Hub) Publish(channel, payload []byte) int64 { return h.publishVisible(nil, channel, payload) }

// publishVisible is like Publish, but skips the subscribers that may not see key. A nil key is
// visible to all.
func (h *Hub) publishVisible(key, channel, payload []byte) int64 {
	if h.Idle() {
		return 0
	}
	var n int64
	var message []byte
	h.mu.RLock()
	defer h.mu.RUnlock()
	if subs := h.channels[string(channel)]; len(subs) > 0 {
		message = appendMessage(message, "message", channel, payload)
		n += pushVisible(key, subs, message)
	}
	for _, p := range h.patterns {
		if !p.matches(channel) {
			continue
		}
		message = appendPatternMessage(message[:0], p.glob, channel, payload)
		n += pushVisible(key, p.subs, message)
	}
	return n
}

func pushVisible(key []byte, subs []Subscriber, message []byte) (delivered int64) {
	for _, s := range subs {
		if key == nil || s.Sees(key) {
			s.Push(message)
			delivered++
		}
	}
	return delivered
}

// publishShard delivers a message to the subscribers of a shard channel.
func (h *Hub) publishShard(channel, payload []byte) int64 {
	if h.Idle() {
		return 0
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	subs := h.shards[string(channel)]
	if len(subs) > 0 {
		message := appendMessage(nil, "smessage", channel, payload)
		for _, s := range subs {
			s.Push(message)
		}
	}
	return int64(len(subs))
}

func (p *pattern) matches(channel []byte) bool {
	return len(channel) >= len(p.prefix) && string(channel[:len(p.prefix)]) == string(p.prefix) &&
		glob.Match(p.glob, channel)
}

// Channels returns the channels with subscribers that match pattern, sorted; a nil
// pattern matches all (PUBSUB CHANNELS).
func (h *Hub) Channels(pattern []byte) []string { return h.matchingChannels(h.channels, pattern) }

// Shards is like Channels, but for shard channels (PUBSUB SHARDCHANNELS).
func (h *Hub) Shards(pattern []byte) []string { return h.matchingChannels(h.shards, pattern) }

func (h *Hub) matchingChannels(channels map[string][]Subscriber, pattern []byte) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var names []string
	for name := range channels {
		if pattern == nil || glob.Match(pattern, []byte(name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// subscribers returns the number of subscribers of channel, excluding patterns (PUBSUB NUMSUB).
func (h *Hub) subscribers(channel []byte) int { return h.countSubscribers(h.channels, channel) }

// shardSubscribers returns the number of subscribers of a shard channel (PUBSUB SHARDNUMSUB).
func (h *Hub) shardSubscribers(channel []byte) int { return h.countSubscribers(h.shards, channel) }

func (h *Hub) countSubscribers(channels map[string][]Subscriber, name []byte) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(channels[string(name)])
}

// Counts returns the numbers of distinct channels, patterns and shard channels that have
// subscribers.
func (h *Hub) Counts() (channels, patterns, shards int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.channels), len(h.patterns), len(h.shards)
}

// CutAll disconnects every subscriber because messages were lost. A client that has to reconnect
// knows that it may have missed messages.
func (h *Hub) CutAll(reason string) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, channels := range []map[string][]Subscriber{h.channels, h.shards} {
		for _, subs := range channels {
			for _, s := range subs {
				s.Cut(reason)
			}
		}
	}
	for _, p := range h.patterns {
		for _, s := range p.subs {
			s.Cut(reason)
		}
	}
}

func appendMessage(dst []byte, kind string, channel, payload []byte) []byte {
	dst = append(dst, "*3\r\n"...)
	dst = resp.AppendBulkString(dst, kind)
	dst = resp.AppendBulk(dst, channel)
	return resp.AppendBulk(dst, payload)
}

func appendPatternMessage(dst, pattern, channel, payload []byte) []byte {
	dst = append(dst, "*4\r\n$8\r\npmessage\r\n"...)
	dst = resp.AppendBulk(dst, pattern)
	dst = resp.AppendBulk(dst, channel)
	return resp.AppendBulk(dst, payload)
}

// appendChannel appends the name of a notification channel, such as __keyspace@0__:key.
func appendChannel(dst []byte, family string, db uint8, rest string) []byte {
	dst = append(dst, "__"...)
	dst = append(dst, family...)
	dst = append(dst, '@')
	dst = strconv.AppendUint(dst, uint64(db), 10)
	dst = append(dst, "__:"...)
	return append(dst, rest...)
}
