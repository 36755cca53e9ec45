package pubsub

import (
	"strings"
	"sync/atomic"
)

// keyFilter tells cheaply that no subscription can match the events of a key. pingd's own clients
// always subscribe to keys below /pingd/, so without it every write would be formatted as two
// channel names and matched against them. It is safe for concurrent use.
type keyFilter struct {
	anyKey      atomic.Int64      // subscriptions that may match the events of every key
	byFirstByte [256]atomic.Int64 // those that match only keys which begin with a certain byte
}

// mayMatch reports whether a subscription may match an event of key. A flush has no key.
func (f *keyFilter) mayMatch(key []byte) bool {
	return len(key) == 0 || f.anyKey.Load() > 0 || f.byFirstByte[key[0]].Load() > 0
}

// countChannel adds delta subscriptions to a channel.
func (f *keyFilter) countChannel(name string, delta int64) {
	_, rest, _ := strings.Cut(name, "__:")
	isFlush := strings.HasPrefix(name, "__keyevent@") && (rest == "flushdb" || rest == "flushall")
	if !isFlush {
		f.countPrefix(name, delta)
	}
}

// countPrefix adds delta subscriptions that match only channels which begin with prefix.
func (f *keyFilter) countPrefix(prefix string, delta int64) {
	_, key, _ := strings.Cut(prefix, "__:")
	switch {
	case strings.HasPrefix(prefix, "__keyspace@") && key != "":
		f.byFirstByte[key[0]].Add(delta)
	case strings.HasPrefix(prefix, "__key") || strings.HasPrefix("__key", prefix):
		f.anyKey.Add(delta)
	}
}
