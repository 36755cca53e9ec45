package engine

import (
	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// viewField returns the value of the field that argument 2 names. If the key holds another type, it
// replies with an error and ok is false.
func viewField(c *Call) (val []byte, has, ok bool) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if h != nil {
		val, has = h.Get(c.Args[2])
	}
	return val, has, ok
}

func cmdHGet(c *Call) {
	val, has, ok := viewField(c)
	switch {
	case !ok:
	case has:
		c.Bulk(val)
	default:
		c.Null()
	}
}

func cmdHExists(c *Call) {
	if _, has, ok := viewField(c); ok {
		c.replyBool(has)
	}
}

func cmdHStrLen(c *Call) {
	if val, _, ok := viewField(c); ok {
		c.Int(int64(len(val)))
	}
}

func cmdHLen(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	switch {
	case !ok:
	case h == nil:
		c.Int(0)
	default:
		c.Int(int64(h.Len()))
	}
}

func cmdHMGet(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, field := range c.Args[2:] {
		if h == nil {
			c.Null()
		} else if val, has := h.Get(field); has {
			c.Bulk(val)
		} else {
			c.Null()
		}
	}
}

func cmdHGetAll(c *Call) {
	if h, ok := viewHashOrEmpty(c); ok {
		c.Map(h.Len())
		h.Each(func(f value.Field) {
			c.Bulk(f.Name())
			c.Bulk(f.Value())
		})
	}
}

func cmdHKeys(c *Call) {
	if h, ok := viewHashOrEmpty(c); ok {
		c.Array(h.Len())
		h.Each(func(f value.Field) { c.Bulk(f.Name()) })
	}
}

func cmdHVals(c *Call) {
	if h, ok := viewHashOrEmpty(c); ok {
		c.Array(h.Len())
		h.Each(func(f value.Field) { c.Bulk(f.Value()) })
	}
}

// viewHashOrEmpty returns the hash of the first key, or an empty hash if the key is absent.
func viewHashOrEmpty(c *Call) (*value.Hash, bool) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if h == nil {
		h = value.NewHash()
	}
	return h, ok
}

// cmdHScan implements HSCAN. scanElements parses the arguments, and emit replies with a field if
// its name matches the pattern.
func cmdHScan(c *Call) {
	scanElements(c, func(h *value.Hash, cursor uint64, count int, emit func([]byte, func())) uint64 {
		fields, next := h.Scan(nil, cursor, count)
		for _, f := range fields {
			emit(f.Name(), func() { c.Bulk(f.Value()) })
		}
		return next
	})
}

// cmdHRandField implements HRANDFIELD key [count [WITHVALUES]]. A positive count asks for distinct
// fields. A negative count asks for exactly that many fields, which may repeat.
func cmdHRandField(c *Call) {
	if len(c.Args) == 2 {
		h, ok := view[*value.Hash](c, c.Args[1])
		switch {
		case !ok:
		case h == nil:
			c.Null()
		default:
			c.Bulk(h.Random(c.Random).Name())
		}
		return
	}
	n, withValues, ok := c.argRandomCount("WITHVALUES")
	if !ok {
		return
	}
	h, ok := view[*value.Hash](c, c.Args[1])
	switch {
	case !ok:
	case h == nil || n == 0:
		c.Array(0)
	case n > 0:
		c.requireSample(h, n)
		fields := h.Sample(int(n), c.Random)
		beginRandomFields(c, len(fields), withValues)
		for _, f := range fields {
			replyRandomField(c, f, withValues)
		}
	default:
		start := len(c.Out)
		beginRandomFields(c, int(-n), withValues)
		c.replyRepeated(start, -n, func() { replyRandomField(c, h.Random(c.Random), withValues) })
	}
}

// beginRandomFields begins a reply of n fields. Only RESP3 nests each field with its value.
func beginRandomFields(c *Call, n int, withValues bool) {
	if withValues && c.Proto < resp.RESP3 {
		n *= 2
	}
	c.Array(n)
}

func replyRandomField(c *Call, f value.Field, withValues bool) {
	if withValues && c.Proto >= resp.RESP3 {
		c.Array(2)
	}
	c.Bulk(f.Name())
	if withValues {
		c.Bulk(f.Value())
	}
}
