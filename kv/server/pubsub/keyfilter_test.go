package pubsub

import (
	"testing"

	"pingd/kv/resp/glob"
)

type silentSubscriber struct{}

func (silentSubscriber) Push([]byte)      {}
func (silentSubscriber) Cut(string)       {}
func (silentSubscriber) Sees([]byte) bool { return true }

// The hub's key filter drops events that no subscription can match. Whatever the channel or
// pattern, it must pass every key whose events the subscription matches, and pass none once the
// subscription has ended.
func TestKeyFilterPassesSubscribedKeys(t *testing.T) {
	keys := []string{"", "a", "ab", "b", "/pingd/x", "*", "__:a", "flushdb", "\xff"}
	names := []string{
		"*", "?*", "_*", "__key*", "__keys*", "__keyspace@*", "__keyspace@0__:*", "__keyspace@0__:", "__keyspace@*__:a", "__keyspace@0__:a",
		"__keyspace@0__:a*", "__keyspace@0__:[ab]", `__keyspace@0__:\*`, `\__keyspace@0__:b`, "__keyspace@0__:__:a", "__keyspace@0__:flushdb",
		"__keyspace@0__:\xff", "__keyevent@0__:set", "__keyevent@0__:s*", "__keyevent@*", "__keyevent@0__:flushdb", "news", "news.*",
	}
	for _, name := range names {
		for _, isPattern := range []bool{false, true} {
			h, s := NewHub(), silentSubscriber{}
			subscribe, unsubscribe := h.Subscribe, h.Unsubscribe
			matches := func(channel string) bool { return channel == name }
			if isPattern {
				subscribe, unsubscribe = h.subscribePattern, h.unsubscribePattern
				matches = func(channel string) bool { return glob.Match([]byte(name), []byte(channel)) }
			}
			subscribe(s, name, func() {})
			for _, key := range keys {
				if (matches("__keyspace@0__:"+key) || matches("__keyevent@0__:set")) && !h.keys.mayMatch([]byte(key)) {
					t.Errorf("%q (pattern: %t) would miss the events of %q", name, isPattern, key)
				}
			}
			unsubscribe(s, name)
			for _, key := range keys[1:] { // the empty key stands for a flush, and always passes
				if h.keys.mayMatch([]byte(key)) {
					t.Errorf("%q passes the filter after the subscription to %q has ended", key, name)
				}
			}
		}
	}
}

// pingd's own subscriptions, to keys under /pingd/ and to flushes, do not make the events of other
// keys pass the filter.
func TestKeyFilterDropsKeysOfApplications(t *testing.T) {
	h, s := NewHub(), silentSubscriber{}
	h.subscribePattern(s, "__keyspace@0__:/pingd/*", func() {})
	for _, channel := range []string{"__keyevent@0__:flushdb", "__keyevent@0__:flushall", "news"} {
		h.Subscribe(s, channel, func() {})
	}
	if h.keys.mayMatch([]byte("hits")) {
		t.Error("the events of an application's key are queued for pingd's own subscriptions")
	}
}
