package pubsub

import (
	"strings"
	"sync/atomic"
)

// keyFilter is a cheap test for keys whose events no subscription can match. The other parts of
// pingd, such as the proxy, always subscribe to keys under /pingd/, so the Hub is rarely without
// subscriptions. Without the filter, every write would be formatted as two channel names
// (__keyspace@0__:key and __keyevent@0__:event) and matched against those subscriptions. It is safe
// for concurrent use.
type keyFilter struct {
	anyKey      atomic.Int64      // subscriptions that may match the events of every key
	byFirstByte [256]atomic.Int64 // subscriptions that match only keys with a given first byte
}

// mayMatch reports whether a subscription may match an event of key. The key of a flush is empty,
// and always passes.
func (f *keyFilter) mayMatch(key []byte) bool {
	return len(key) == 0 || f.anyKey.Load() > 0 || f.byFirstByte[key[0]].Load() > 0
}

// countChannel adds delta to the count of subscriptions to a channel. The channels for flushes need
// no count, because flushes always pass.
func (f *keyFilter) countChannel(name string, delta int64) {
	_, rest, _ := strings.Cut(name, "__:")
	isFlush := strings.HasPrefix(name, "__keyevent@") && (rest == "flushdb" || rest == "flushall")
	if !isFlush {
		f.countPrefix(name, delta)
	}
}

// countPrefix adds delta to the count of subscriptions that match only channels with the given
// prefix.
func (f *keyFilter) countPrefix(prefix string, delta int64) {
	_, key, _ := strings.Cut(prefix, "__:")
	switch {
	case strings.HasPrefix(prefix, "__keyspace@") && key != "":
		f.byFirstByte[key[0]].Add(delta)
	case strings.HasPrefix(prefix, "__key") || strings.HasPrefix("__key", prefix):
		// The prefix may match notification channels, but does not narrow down the key.
		f.anyKey.Add(delta)
	}
}
