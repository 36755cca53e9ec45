package tracking

import (
	"pingd/kv/resp"
)

// invalidateChannel is the channel on which a RESP2 connection receives redirected invalidations.
const invalidateChannel = "__redis__:invalidate"

// pushMessage returns the invalidation for a RESP3 connection. It is encoded as an array, which
// Client.Push turns into a RESP3 push. A nil slice invalidates all keys, and is sent as the RESP3
// null, "_".
func pushMessage(keys []string) []byte {
	b := append([]byte(nil), "*2\r\n$10\r\ninvalidate\r\n"...)
	if keys == nil {
		return append(b, "_\r\n"...)
	}
	return appendKeys(b, keys)
}

// channelMessage returns the invalidation for a RESP2 connection. As in Redis, the encoding of the
// null for "all keys" depends on the protocol of the tracking connection, which resp3 gives, and
// not on the protocol of the receiver.
func channelMessage(keys []string, resp3 bool) []byte {
	b := append([]byte(nil), "*3\r\n$7\r\nmessage\r\n"...)
	b = resp.AppendBulkString(b, invalidateChannel)
	switch {
	case keys != nil:
		return appendKeys(b, keys)
	case resp3:
		return append(b, "_\r\n"...)
	}
	return append(b, "$-1\r\n"...)
}

func appendKeys(b []byte, keys []string) []byte {
	b = resp.AppendArray(b, len(keys))
	for _, k := range keys {
		b = resp.AppendBulkString(b, k)
	}
	return b
}

// redirectBrokenMessage tells a RESP3 connection that the target of its REDIRECT has disconnected.
func redirectBrokenMessage(id int64) []byte {
	b := append([]byte(nil), "*2\r\n$21\r\ntracking-redir-broken\r\n"...)
	return resp.AppendInt(b, id)
}
