package engine

import (
	"errors"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// These are error replies, with the texts of Redis 7.0.
const (
	msgWrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	msgNotInteger  = "ERR value is not an integer or out of range"
	msgNotFloat    = "ERR value is not a valid float"
	msgNotPositive = "ERR value is out of range, must be positive"
	msgSyntax      = resp.MsgSyntax
	msgOverflow    = "ERR increment or decrement would overflow"
	msgNoKey       = "ERR no such key"
	msgTooLong     = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	msgOffset      = "ERR offset is out of range"
	msgNaN         = "ERR increment would produce NaN or Infinity"
	msgSameObject  = "ERR source and destination objects are the same"
	msgDBIndex     = "ERR DB index is out of range"
	msgCursor      = "ERR invalid cursor"

	// These are not from Redis. They mean that the caller of Apply or Read made a mistake.
	msgNoCommand = "ERR no command"
	msgReadOnly  = "ERR a command that writes cannot be answered by a read"
)

// maxIntDigits is the length of the longest int64 in decimal, including its sign. A buffer of this
// size lets value.Bytes format a string that is stored as an integer without an allocation.
const maxIntDigits = 20

// replyString replies with a string value.
func (c *Call) replyString(v value.Value) {
	var buf [maxIntDigits]byte
	c.Bulk(value.Bytes(v, buf[:]))
}

// failWrongArity replies that the number of arguments is wrong.
func (c *Call) failWrongArity() {
	c.Fail(resp.MsgWrongArity(c.Spec.Name))
}

// ArgInt parses argument i as an integer. On failure it replies with the error.
func (c *Call) ArgInt(i int) (int64, bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok {
		c.Fail(msgNotInteger)
	}
	return n, ok
}

// GetString returns the entry of a string key, or nil if the key is absent. If the key holds
// another type, it replies with an error and ok is false.
func (c *Call) GetString(key []byte) (ent *keyspace.Entry, ok bool) {
	ent = c.Get(key)
	if ent == nil {
		return nil, true
	}
	switch ent.Val.(type) {
	case *value.Number, *value.Text:
		return ent, true
	}
	c.Fail(msgWrongType)
	return nil, false
}

// isWord reports whether an argument equals word, ignoring case. word must be in upper case.
func isWord(b []byte, word string) bool {
	if len(b) != len(word) {
		return false
	}
	for i, c := range b {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != word[i] {
			return false
		}
	}
	return true
}

// failInvalidExpiry replies that an expiry time is invalid.
func (c *Call) failInvalidExpiry() {
	c.Fail("ERR invalid expire time in '" + c.Spec.Name + "' command")
}

// AddFloat adds two decimal numbers. A nil old counts as 0. On failure it replies with an error,
// which is errOld if old is not a number.
func (c *Call) AddFloat(old, delta []byte, errOld string) ([]byte, bool) {
	sum, err := value.AddFloat(old, delta)
	c.chargeFloat(old)
	c.chargeFloat(delta)
	c.chargeFloat(sum)
	switch {
	case err == nil:
		return sum, true
	case errors.Is(err, value.ErrOldNotFloat):
		c.Fail(errOld)
	case errors.Is(err, value.ErrNotFloat):
		c.Fail(msgNotFloat)
	default:
		c.Fail(msgNaN)
	}
	return nil, false
}
