package pubsub

import (
	"slices"

	"pingd/kv/resp"
)

// PubSubChannels is PUBSUB CHANNELS or, if shard, SHARDCHANNELS [pattern]. It lists only
// channels that are visible to the client.
func (h *Hub) PubSubChannels(w *resp.Writer, args [][]byte, shard bool, visible func(channel []byte) bool) {
	if len(args) > 3 {
		w.Fail(resp.MsgBadSubcommand("pubsub", args[1]))
		return
	}
	var pattern []byte
	if len(args) == 3 {
		pattern = args[2]
	}
	list := h.Channels
	if shard {
		list = h.Shards
	}
	w.Strings(slices.DeleteFunc(list(pattern), func(name string) bool { return !visible([]byte(name)) }))
}

// PubSubNumSub is PUBSUB NUMSUB or, if shard, SHARDNUMSUB [channel ...]. A channel that is
// not visible to the client has no subscribers.
func (h *Hub) PubSubNumSub(w *resp.Writer, args [][]byte, shard bool, visible func(channel []byte) bool) {
	w.Array(2 * (len(args) - 2))
	for _, name := range args[2:] {
		w.Bulk(name)
		switch {
		case !visible(name):
			w.Int(0)
		case shard:
			w.Int(int64(h.shardSubscribers(name)))
		default:
			w.Int(int64(h.subscribers(name)))
		}
	}
}

// PubSubNumPat is PUBSUB NUMPAT.
func (h *Hub) PubSubNumPat(w *resp.Writer) {
	_, patterns, _ := h.Counts()
	w.Int(int64(patterns))
}

// Between nodes a byte before the channel says how a message was published.
const (
	byPublish  = 'p'
	bySPublish = 's'
)

// Envelope returns the channel with that byte.
func Envelope(channel []byte, shard bool) []byte {
	how := byte(byPublish)
	if shard {
		how = bySPublish
	}
	return append([]byte{how}, channel...)
}

// Deliver is Publish or PublishShard for a message with an envelope.
func (h *Hub) Deliver(envelope, payload []byte) int64 {
	switch {
	case len(envelope) == 0:
		return 0
	case envelope[0] == bySPublish:
		return h.publishShard(envelope[1:], payload)
	}
	return h.Publish(envelope[1:], payload)
}

// Help is PUBSUB HELP.
func Help(w *resp.Writer) {
	w.Help("PUBSUB",
		"CHANNELS [<pattern>]", "    Return the channels that clients of this node subscribe to.",
		"NUMPAT", "    Return the number of their patterns.",
		"NUMSUB [<channel> ...]", "    Return the number of subscribers of each channel.",
		"SHARDCHANNELS [<pattern>]", "    As CHANNELS, for SSUBSCRIBE.",
		"SHARDNUMSUB [<channel> ...]", "    As NUMSUB, for SSUBSCRIBE.")
}
