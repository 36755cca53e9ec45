package engine

import (
	"math"
)

// expireUnit is the unit in which a command gives a time.
type expireUnit struct {
	millis   bool // milliseconds, not seconds
	absolute bool // since 1970, not from now
}

// argExpiry parses argument i, the time of an option such as EX, and returns it in unix ms. The
// argument must be positive.
func argExpiry(c *Call, i int, unit expireUnit) (int64, bool) {
	n, ok := c.ArgInt(i)
	if !ok {
		return 0, false
	}
	if n <= 0 || (!unit.millis && n > math.MaxInt64/1000) {
		c.failInvalidExpiry()
		return 0, false
	}
	if !unit.millis {
		n *= 1000
	}
	if !unit.absolute {
		if n > math.MaxInt64-c.Now {
			c.failInvalidExpiry()
			return 0, false
		}
		n += c.Now
	}
	return n, true
}

func cmdExpire(c *Call)    { expireKey(c, expireUnit{}) }
func cmdPExpire(c *Call)   { expireKey(c, expireUnit{millis: true}) }
func cmdExpireAt(c *Call)  { expireKey(c, expireUnit{absolute: true}) }
func cmdPExpireAt(c *Call) { expireKey(c, expireUnit{millis: true, absolute: true}) }

// expireCondition holds the options NX, XX, GT and LT of EXPIRE.
type expireCondition struct{ nx, xx, gt, lt bool }

func parseExpireCondition(c *Call) (cond expireCondition, ok bool) {
	for _, arg := range c.Args[3:] {
		switch {
		case isWord(arg, "NX"):
			cond.nx = true
		case isWord(arg, "XX"):
			cond.xx = true
		case isWord(arg, "GT"):
			cond.gt = true
		case isWord(arg, "LT"):
			cond.lt = true
		default:
			c.Fail("ERR Unsupported option " + string(arg))
			return cond, false
		}
	}
	if cond.nx && (cond.xx || cond.gt || cond.lt) {
		c.Fail("ERR NX and XX, GT or LT options at the same time are not compatible")
		return cond, false
	}
	if cond.gt && cond.lt {
		c.Fail("ERR GT and LT options at the same time are not compatible")
		return cond, false
	}
	return cond, true
}

// allows reports whether an expiry time may change from old to at. An old time of 0 means none.
func (cond expireCondition) allows(old, at int64) bool {
	switch {
	case cond.nx && old != 0, cond.xx && old == 0: // NX needs a key without an expiry time, and XX needs a key with one
		return false
	case cond.gt && (old == 0 || at <= old), cond.lt && old != 0 && at >= old: // for GT and LT, no expiry time counts as infinitely late
		return false
	}
	return true
}

// expireKey implements EXPIRE key time [NX|XX|GT|LT] and its variants. A time in the past deletes
// the key. c.Touch must precede every change of an entry: it gives the key a new version, and
// preserves the old state for snapshots and rollbacks.
func expireKey(c *Call, unit expireUnit) {
	cond, ok := parseExpireCondition(c)
	if !ok {
		return
	}
	at, ok := c.ArgInt(2)
	if !ok {
		return
	}
	if !unit.millis {
		if at > math.MaxInt64/1000 || at < math.MinInt64/1000 {
			c.failInvalidExpiry()
			return
		}
		at *= 1000
	}
	if !unit.absolute {
		if at > math.MaxInt64-c.Now {
			c.failInvalidExpiry()
			return
		}
		at += c.Now
	}
	ent := c.Get(c.Args[1])
	if ent == nil || !cond.allows(ent.ExpireAt, at) {
		c.Int(0)
		return
	}
	if c.hasPassed(at) {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", c.Args[1])
	} else {
		c.Touch(ent)
		c.SetExpire(ent, max(at, 1)) // 0 would mean that the key never expires
		c.Notify(ClassGeneric, "expire", c.Args[1])
	}
	c.Int(1)
}

func cmdTTL(c *Call)         { replyTTL(c, expireUnit{}) }
func cmdPTTL(c *Call)        { replyTTL(c, expireUnit{millis: true}) }
func cmdExpireTime(c *Call)  { replyTTL(c, expireUnit{absolute: true}) }
func cmdPExpireTime(c *Call) { replyTTL(c, expireUnit{millis: true, absolute: true}) }

// replyTTL implements TTL and its variants. It replies with -2 if the key is absent and -1 if it
// has no expiry time. It rounds to the nearest second.
func replyTTL(c *Call, unit expireUnit) {
	ent := c.Get(c.Args[1])
	switch {
	case ent == nil:
		c.Int(-2)
		return
	case ent.ExpireAt == 0:
		c.Int(-1)
		return
	}
	ms := ent.ExpireAt
	if !unit.absolute {
		ms -= c.Now
	}
	if !unit.millis {
		ms = ms/1000 + (ms%1000+500)/1000 // adding 500 to ms itself could overflow
	}
	c.Int(ms)
}

func cmdPersist(c *Call) {
	ent := c.Get(c.Args[1])
	if ent == nil || ent.ExpireAt == 0 {
		c.Int(0)
		return
	}
	c.Touch(ent)
	c.SetExpire(ent, 0)
	c.Notify(ClassGeneric, "persist", c.Args[1])
	c.Int(1)
}
