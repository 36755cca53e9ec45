package engine

import (
	"math"

	"pingd/kv/engine/value"
)

func cmdIncr(c *Call) { incr(c, 1) }
func cmdDecr(c *Call) { incr(c, -1) }

func cmdIncrBy(c *Call) {
	if n, ok := c.ArgInt(2); ok {
		incr(c, n)
	}
}

func cmdDecrBy(c *Call) {
	n, ok := c.ArgInt(2)
	if !ok {
		return
	}
	if n == math.MinInt64 {
		c.Fail("ERR decrement would overflow")
		return
	}
	incr(c, -n)
}

// incr adds delta to the number of the first key and replies with the sum.
func incr(c *Call, delta int64) {
	if sum, ok := addToKey(c, c.Args[1], delta); ok {
		c.Int(sum)
	}
}

// addToKey adds delta to the integer in a key and returns the sum. On failure it replies with the
// error.
func addToKey(c *Call, key []byte, delta int64) (sum int64, ok bool) {
	ent, ok := c.GetString(key)
	if !ok {
		return 0, false
	}
	var old int64
	if ent != nil {
		if old, ok = asInt(ent.Val); !ok {
			c.Fail(msgNotInteger)
			return 0, false
		}
	}
	sum = old + delta
	if (sum > old) != (delta > 0) && delta != 0 { // the sum has wrapped around
		c.Fail(msgOverflow)
		return 0, false
	}
	if _, isNumber := valueOf(ent).(*value.Number); !isNumber {
		putString(c, ent, key, &value.Number{N: sum}, "incrby")
		return sum, true
	}
	// Change the number in place, which needs no allocation.
	c.Touch(ent)
	// Own copies the value first if a snapshot still reads it.
	c.Store.Own(c.DB, ent).(*value.Number).N = sum
	c.Notify(ClassString, "incrby", key)
	return sum, true
}

// asInt reads a string value as an integer.
func asInt(v value.Value) (int64, bool) {
	switch v := v.(type) {
	case *value.Number:
		return v.N, true
	case *value.Text:
		return value.ParseInt(v.B)
	}
	return 0, false
}

func cmdIncrByFloat(c *Call) {
	key := c.Args[1]
	ent, ok := c.GetString(key)
	if !ok {
		return
	}
	var old []byte
	var buf [maxIntDigits]byte
	if ent != nil {
		old = value.Bytes(ent.Val, buf[:])
	}
	sum, ok := c.AddFloat(old, c.Args[2], msgNotFloat)
	if !ok {
		return
	}
	putString(c, ent, key, &value.Text{B: sum}, "incrbyfloat")
	c.Bulk(sum)
}
