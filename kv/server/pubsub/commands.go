package pubsub

import (
	"slices"

	"pingd/kv/resp"
)

// PubSubChannels implements PUBSUB CHANNELS [pattern], or PUBSUB SHARDCHANNELS if shard is set. It
// lists only the channels that are visible to the client.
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

// PubSubNumSub implements PUBSUB NUMSUB [channel ...], or PUBSUB SHARDNUMSUB if shard is set. It
// reports 0 for a channel that is not visible to the client.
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

// PubSubNumPat implements PUBSUB NUMPAT.
func (h *Hub) PubSubNumPat(w *resp.Writer) {
	_, patterns, _ := h.Counts()
	w.Int(int64(patterns))
}

// When a message travels between nodes, its channel is prefixed with one of these bytes to
// distinguish PUBLISH from SPUBLISH. The prefixed channel is called an envelope.
const (
	byPublish  = 'p'
	bySPublish = 's'
)

// Envelope returns the prefixed form of channel, which Deliver expects.
func Envelope(channel []byte, shard bool) []byte {
	kind := byte(byPublish)
	if shard {
		kind = bySPublish
	}
	return append([]byte{kind}, channel...)
}

// Deliver publishes a message whose channel was encoded by Envelope, and returns the number of
// deliveries.
func (h *Hub) Deliver(envelope, payload []byte) int64 {
	switch {
	case len(envelope) == 0:
		return 0
	case envelope[0] == bySPublish:
		return h.publishShard(envelope[1:], payload)
	}
	return h.Publish(envelope[1:], payload)
}

// Help implements PUBSUB HELP.
func Help(w *resp.Writer) {
	w.Help("PUBSUB",
		"CHANNELS [<pattern>]", "    Return the channels that clients of this node subscribe to.",
		"NUMPAT", "    Return the number of patterns that clients of this node subscribe to.",
		"NUMSUB [<channel> ...]", "    Return the number of subscribers of each channel.",
		"SHARDCHANNELS [<pattern>]", "    Like CHANNELS, but for shard channels.",
		"SHARDNUMSUB [<channel> ...]", "    Like NUMSUB, but for shard channels.")
}
