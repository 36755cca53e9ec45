package engine

import (
	"errors"
	"math"
	"strconv"

	"pingd/kv/engine/value"
)

func cmdHSet(c *Call) {
	if added, ok := hset(c); ok {
		c.Int(int64(added))
	}
}

func cmdHMSet(c *Call) {
	if _, ok := hset(c); ok {
		c.OK()
	}
}

// hset sets the fields of HSET or HMSET. On failure it replies with the error.
func hset(c *Call) (added int, ok bool) {
	pairs := c.Args[2:]
	if len(pairs)%2 != 0 {
		c.failWrongArity()
		return 0, false
	}
	ok = editOrCreate(c, c.Args[1], "hset", func(h *value.Hash) bool {
		// Convert the hash from its packed form to a hash table before setting the first field, as
		// Redis does, because the representation determines the order of all fields.
		for _, arg := range pairs {
			if len(arg) > value.HashSmallBytes {
				h.MakeLarge()
			}
		}
		for i := 0; i < len(pairs); i += 2 {
			if h.Set(pairs[i], pairs[i+1]) {
				added++
			}
		}
		return true
	})
	return added, ok
}

func cmdHSetNX(c *Call) {
	added := int64(0)
	ok := editOrCreate(c, c.Args[1], "hset", func(h *value.Hash) bool {
		if _, has := h.Get(c.Args[2]); has {
			return false
		}
		h.Set(c.Args[2], c.Args[3])
		added = 1
		return true
	})
	if ok {
		c.Int(added)
	}
}

func cmdHDel(c *Call) {
	n := 0
	ok := edit(c, c.Args[1], "hdel", func(h *value.Hash) bool {
		for _, field := range c.Args[2:] {
			if h.Delete(field) {
				n++
			}
		}
		return n > 0
	})
	if ok {
		c.Int(int64(n))
	}
}

func cmdHIncrBy(c *Call) {
	delta, ok := c.ArgInt(3)
	if !ok {
		return
	}
	editOrCreate(c, c.Args[1], "hincrby", func(h *value.Hash) bool {
		var old int64
		if val, has := h.Get(c.Args[2]); has {
			if old, ok = value.ParseInt(val); !ok {
				c.Fail("ERR hash value is not an integer")
				return false
			}
		}
		if (delta > 0 && old > math.MaxInt64-delta) || (delta < 0 && old < math.MinInt64-delta) {
			c.Fail(msgOverflow)
			return false
		}
		var buf [maxIntDigits]byte
		// Unlike Set, Update keeps the expiry time of the field.
		h.Update(c.Args[2], strconv.AppendInt(buf[:0], old+delta, 10))
		c.Int(old + delta)
		return true
	})
}

func cmdHIncrByFloat(c *Call) {
	delta := c.Args[3]
	// Redis validates the increment before it looks at the key.
	if _, err := value.AddFloat(nil, delta); errors.Is(err, value.ErrNaN) {
		c.Fail("ERR value is NaN or Infinity")
		return
	} else if err != nil {
		c.Fail(msgNotFloat)
		return
	}
	editOrCreate(c, c.Args[1], "hincrbyfloat", func(h *value.Hash) bool {
		old, _ := h.Get(c.Args[2])
		sum, ok := c.AddFloat(old, delta, "ERR hash value is not a float")
		if ok {
			h.Update(c.Args[2], sum)
			c.Bulk(sum)
		}
		return ok
	})
}
