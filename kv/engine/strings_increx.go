package engine

import (
	"math"
	"math/big"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// increxArgs holds the parsed arguments of INCREX.
type increxArgs struct {
	hasIncrement    bool // BYINT or BYFLOAT was given
	by              int64
	byFloat         *big.Float // if not nil, replaces by
	lowArg, highArg int        // argument indexes of the bounds, or 0 if absent
	saturate        bool       // clamp the sum to the bounds instead of leaving the value unchanged

	expiryArg      int // argument index of the expiry time, or 0 if absent
	unit           expireUnit
	onlyIfNoExpiry bool // ENX: set the expiry time only if the key has none
	persist        bool
	at             int64 // the parsed expiry time in unix ms, or 0
}

// cmdIncrEX implements INCREX key [BYFLOAT|BYINT increment] [SATURATE] [LBOUND n] [UBOUND n]
// [EX|PX|EXAT|PXAT time|PERSIST] [ENX]. It replies with the new value and the increment that was
// applied.
func cmdIncrEX(c *Call) {
	o, ok := c.parseIncrEX()
	if !ok {
		return
	}
	if o.byFloat != nil {
		c.incrFloatWithin(&o)
	} else {
		c.incrIntWithin(&o)
	}
}

// parseIncrEX parses the options of INCREX. Each may appear once, and PERSIST excludes both an
// expiry time and ENX. The bounds are parsed later, when it is known whether they are integers.
func (c *Call) parseIncrEX() (o increxArgs, ok bool) {
	o.by = 1
	for i := 2; i < len(c.Args); i++ {
		arg, more := c.Args[i], i+1 < len(c.Args)
		unit, isExpiry := parseExpiryUnit(arg)
		ok := true
		switch {
		case isWord(arg, "SATURATE") && !o.saturate:
			o.saturate = true
		case isWord(arg, "ENX") && !o.onlyIfNoExpiry && !o.persist:
			o.onlyIfNoExpiry = true
		case isWord(arg, "PERSIST") && o.expiryArg == 0 && !o.persist && !o.onlyIfNoExpiry:
			o.persist = true
		case isExpiry && more && o.expiryArg == 0 && !o.persist:
			i++
			o.expiryArg, o.unit = i, unit
		case isWord(arg, "LBOUND") && more && o.lowArg == 0:
			i++
			o.lowArg = i
		case isWord(arg, "UBOUND") && more && o.highArg == 0:
			i++
			o.highArg = i
		case isWord(arg, "BYINT") && more && !o.hasIncrement:
			i++
			o.hasIncrement = true
			o.by, ok = c.optionalInt(i, 0, "Increment")
		case isWord(arg, "BYFLOAT") && more && !o.hasIncrement:
			i++
			o.hasIncrement = true
			o.byFloat, ok = c.optionalFloat(i, nil, "Increment")
			if ok && o.byFloat.IsInf() {
				c.Fail("ERR BYFLOAT increment cannot be Infinity")
				return o, false
			}
		default:
			c.Fail(msgSyntax)
			return o, false
		}
		if !ok {
			return o, false
		}
	}
	return o, true
}

// optionalInt parses argument i as an integer. If i is 0, it returns fallback. name is for the
// error reply.
func (c *Call) optionalInt(i int, fallback int64, name string) (n int64, ok bool) {
	if i == 0 {
		return fallback, true
	}
	return c.argIntOrFail(i, "ERR "+name+" is not an integer or out of range")
}

// incrIntWithin implements INCREX for an integer.
func (c *Call) incrIntWithin(o *increxArgs) {
	low, ok := c.optionalInt(o.lowArg, math.MinInt64, "LBOUND")
	if !ok {
		return
	}
	high, ok := c.optionalInt(o.highArg, math.MaxInt64, "UBOUND")
	if !ok {
		return
	}
	ent, ok := c.prepareIncrement(o, low > high)
	if !ok {
		return
	}
	var old int64
	if ent != nil {
		if old, ok = asInt(ent.Val); !ok {
			c.Fail(msgNotInteger)
			return
		}
	}
	sum, outside := value.AddIntClamped(old, o.by, low, high)
	if outside && !o.saturate {
		sum = old
	}
	added := sum - old
	if (added > 0) != (sum > old) { // the difference has wrapped around
		c.Fail("ERR applied increment would overflow")
		return
	}
	if !outside || o.saturate {
		c.storeIncrement(o, ent, &value.Number{N: sum}, "incrby")
	}
	c.Array(2)
	c.Int(sum)
	c.Int(added)
}

// optionalFloat is like optionalInt for a float.
func (c *Call) optionalFloat(i int, fallback *big.Float, name string) (f *big.Float, ok bool) {
	if i == 0 {
		return fallback, true
	}
	c.chargeFloat(c.Args[i])
	if f, ok = value.ParseFloat(c.Args[i]); !ok {
		c.Fail("ERR " + name + " is not a valid float")
	}
	return f, ok
}

// incrFloatWithin implements INCREX with BYFLOAT.
func (c *Call) incrFloatWithin(o *increxArgs) {
	largest := value.LargestFloat()
	least := new(big.Float).Neg(largest)
	low, ok := c.optionalFloat(o.lowArg, least, "LBOUND")
	if !ok {
		return
	}
	high, ok := c.optionalFloat(o.highArg, largest, "UBOUND")
	if !ok {
		return
	}
	ent, ok := c.prepareIncrement(o, low.Cmp(high) > 0)
	if !ok {
		return
	}
	old, ok := c.floatOf(ent)
	if !ok {
		return
	}
	sum, outside := value.AddFloatClamped(old, o.byFloat, low, high)
	if outside && !o.saturate {
		sum = old
	}
	added, infinite := sum, sum.IsInf()
	if !infinite {
		added, infinite = value.AddFloatClamped(sum, new(big.Float).Neg(old), least, largest)
	}
	if infinite {
		c.Fail("ERR applied increment would be Infinity")
		return
	}
	text := value.FormatFloat(sum)
	c.chargeFloat(text)
	c.chargeFloat(text) // for formatting the applied increment
	if !outside || o.saturate {
		c.storeIncrement(o, ent, &value.Text{B: text}, "incrbyfloat")
	}
	c.Array(2)
	c.Decimal(text)
	c.Decimal(value.FormatFloat(added))
}

// floatOf returns the number that a string entry holds, or 0 if ent is nil.
func (c *Call) floatOf(ent *keyspace.Entry) (f *big.Float, ok bool) {
	if ent == nil {
		return new(big.Float), true
	}
	var buf [maxIntDigits]byte
	c.chargeFloat(value.Bytes(ent.Val, buf[:]))
	if f, ok = value.ParseFloat(value.Bytes(ent.Val, buf[:])); !ok {
		c.Fail(msgNotFloat)
	} else if f.IsInf() {
		c.Fail("ERR value cannot be Infinity")
		return nil, false
	}
	return f, ok
}

// prepareIncrement validates the options, parses the expiry time, and returns the entry of the key.
// crossed is set if the lower bound exceeds the upper bound.
func (c *Call) prepareIncrement(o *increxArgs, crossed bool) (ent *keyspace.Entry, ok bool) {
	if crossed {
		c.Fail("ERR LBOUND can't be greater than UBOUND")
		return nil, false
	}
	if o.onlyIfNoExpiry && o.expiryArg == 0 {
		c.Fail("ERR ENX flag requires an expiration")
		return nil, false
	}
	if o.expiryArg != 0 {
		if o.at, ok = argExpiry(c, o.expiryArg, o.unit); !ok {
			return nil, false
		}
	}
	return c.GetString(c.Args[1])
}

// storeIncrement stores the sum and updates the expiry time.
func (c *Call) storeIncrement(o *increxArgs, ent *keyspace.Entry, sum value.Value, event string) {
	key := c.Args[1]
	ent = putString(c, ent, key, sum, event)
	switch {
	case o.at != 0 && o.onlyIfNoExpiry && ent.ExpireAt != 0: // keep the existing expiry time
	case o.at != 0 && c.hasPassed(o.at):
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", key)
	case o.at != 0:
		c.SetExpire(ent, o.at)
		c.Notify(ClassGeneric, "expire", key)
	case o.persist && ent.ExpireAt != 0:
		c.SetExpire(ent, 0)
		c.Notify(ClassGeneric, "persist", key)
	}
}
