package engine

import (
	"math"

	"pingd/kv/engine/value"
)

// nackArgs holds the parsed arguments of XNACK.
type nackArgs struct {
	count func(deliveries uint64) uint64 // returns the new delivery count
	ids   [][]byte
	force bool // also release entries that are not pending
}

// cmdXNack implements XNACK key group SILENT|FAIL|FATAL IDS numids id [id ...] [RETRYCOUNT n]
// [FORCE]. The entries stay pending but lose their consumer, and XREADGROUP with CLAIM delivers
// them first.
func cmdXNack(c *Call) {
	// If the group does not exist, viewGroup replies with the error.
	if c.viewGroup() == nil {
		return
	}
	o, ok := c.parseNack()
	if !ok {
		return
	}
	ids := make([]value.StreamID, len(o.ids))
	for i, word := range o.ids {
		if ids[i], ok = parseStreamID(word, 0 /* default seq */); !ok {
			c.Fail(msgStreamID)
			return
		}
	}
	n := 0
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		g := v.Group(c.Args[2])
		for _, id := range ids {
			if p, pending := g.FindPending(id); pending || (o.force && v.Has(id)) {
				g.Release(id, o.count(p.Deliveries))
				n++
			}
		}
		return n > 0
	})
	if n > 0 {
		c.Notify(ClassSilent, "xnack", c.Args[1]) // wakes blocked clients, but is not published
	}
	c.Int(int64(n))
}

// parseNack parses the arguments of XNACK. The mode sets the delivery count: SILENT takes back the
// latest delivery, FAIL keeps the count, and FATAL sets it to the maximum. RETRYCOUNT overrides the
// mode.
func (c *Call) parseNack() (o nackArgs, ok bool) {
	switch mode := c.Args[3]; {
	case isWord(mode, "SILENT"):
		o.count = func(n uint64) uint64 { return max(n, 1) - 1 }
	case isWord(mode, "FAIL"):
		o.count = func(n uint64) uint64 { return n }
	case isWord(mode, "FATAL"):
		o.count = func(uint64) uint64 { return math.MaxInt64 }
	default:
		c.Fail("ERR mode must be SILENT, FAIL, or FATAL")
		return o, false
	}
	for i := 4; i < len(c.Args); i++ {
		switch arg, more := c.Args[i], len(c.Args)-1-i; {
		case isWord(arg, "IDS") && more > 0:
			n, ok := value.ParseInt(c.Args[i+1])
			if !ok || n <= 0 {
				c.Fail("ERR numids must be a positive integer")
				return o, false
			}
			if n > int64(more-1) {
				c.Fail("ERR number of IDs doesn't match numids")
				return o, false
			}
			o.ids = c.Args[i+2 : i+2+int(n)]
			i += 1 + int(n)
		case isWord(arg, "RETRYCOUNT") && more > 0:
			i++
			n, ok := c.ArgInt(i)
			if ok && n < 0 {
				c.Fail("ERR Invalid RETRYCOUNT value, must be >= 0")
			}
			if !ok || n < 0 {
				return o, false
			}
			o.count = func(uint64) uint64 { return uint64(n) }
		case isWord(arg, "FORCE"):
			o.force = true
		default:
			c.Fail("ERR Unrecognized XNACK option '" + string(arg) + "'")
			return o, false
		}
	}
	if o.ids == nil {
		c.Fail("ERR syntax error, expected IDS keyword")
	}
	return o, o.ids != nil
}
