package engine

import (
	"math"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

var hashExpireCommands = functions{
	"hexpire":     func(c *Call) { hexpire(c, expireUnit{}) },
	"hexpireat":   func(c *Call) { hexpire(c, expireUnit{absolute: true}) },
	"hexpiretime": func(c *Call) { httl(c, expireUnit{absolute: true}) },
	"hgetdel":     cmdHGetDel,
	"hgetex":      cmdHGetEx,
	"hpersist":    cmdHPersist,
	"hpexpire":    func(c *Call) { hexpire(c, expireUnit{millis: true}) },
	"hpexpireat":  func(c *Call) { hexpire(c, expireUnit{millis: true, absolute: true}) },
	"hpexpiretime": func(c *Call) {
		httl(c, expireUnit{millis: true, absolute: true})
	},
	"hpttl":  func(c *Call) { httl(c, expireUnit{millis: true}) },
	"hsetex": cmdHSetEx,
	"httl":   func(c *Call) { httl(c, expireUnit{}) },
}

// fieldLevel is the level of the log from which on fields expire, and HSCAN has NOVALUES.
const fieldLevel = 4

// expireFields removes up to limit expired fields of a hash, and the key if none is left. It
// returns how many it removed.
func (c *Call) expireFields(ent *keyspace.Entry, limit int) (n int) {
	editEntry(c, ent, ent.Name(), "hexpired", func(h *value.Hash) bool {
		n = h.DeleteExpired(c.Now, limit)
		return n > 0
	})
	c.expiredFields += int64(n)
	c.charge(3 * elementSteps * n)
	return n
}

// withoutDue returns the entry of a hash of which fields have expired without these, nil if there are
// no others. A write removes them.
func (c *Call) withoutDue(ent *keyspace.Entry) *keyspace.Entry {
	if !c.Writes || c.Store.ExpirySuspended(ent) {
		return ent.WithoutExpiredFields(c.Now)
	}
	c.unguarded(func() { c.expireFields(ent, math.MaxInt) })
	if ent.Val.Elements() == 0 {
		return nil
	}
	return ent
}

// fieldOptions are the arguments of the commands that set when fields expire. As in Redis 8 they may
// have any order.
type fieldOptions struct {
	fields [][]byte // for HSETEX each with its value

	when    expireWhen // for HSETEX whether the key exists
	hasTime bool       // at is set
	at      int64
	keepTTL bool
	persist bool
	fnx     bool // only if no field exists
	fxx     bool // only if all do
}

const (
	msgFieldsMissing = "ERR missing FIELDS argument"
	msgFieldsTwice   = "ERR FIELDS keyword specified multiple times"
	msgFieldCount    = "ERR The `numfields` parameter must match the number of arguments"
	msgFieldExpiry   = "ERR invalid expire time, must be >= 0"
)

// parseFields reads FIELDS numfields field ..., of which each has step words, from argument i on, and
// returns the place behind them.
func (o *fieldOptions) parseFields(c *Call, i, step int, errCount string) (next int, ok bool) {
	if o.fields != nil {
		c.Fail(msgFieldsTwice)
		return 0, false
	}
	if i+2 >= len(c.Args) {
		c.Fail("ERR FIELDS requires at least numfields and one field argument")
		return 0, false
	}
	n, ok := value.ParseInt(c.Args[i+1])
	if !ok || n < 1 || n > math.MaxInt32 {
		c.Fail(errCount)
		return 0, false
	}
	first := i + 2
	if next = first + int(n)*step; next > len(c.Args) {
		c.Fail("ERR wrong number of arguments")
		return 0, false
	}
	o.fields = c.Args[first:next]
	return next, true
}

// fieldTime returns the time n as unix ms.
func fieldTime(c *Call, n int64, unit expireUnit) (at int64, ok bool) {
	if n < 0 {
		c.Fail(msgFieldExpiry)
		return 0, false
	}
	limit := int64(value.MaxFieldExpiry)
	if !unit.absolute {
		limit -= c.Now
	}
	if !unit.millis {
		limit /= 1000
	}
	if n > limit {
		c.BadExpire()
		return 0, false
	}
	if !unit.millis {
		n *= 1000
	}
	if !unit.absolute {
		n += c.Now
	}
	return n, true
}

// hexpire is HEXPIRE key time [NX|XX|GT|LT] FIELDS numfields field [field ...] and its variants.
func hexpire(c *Call, unit expireUnit) {
	if _, ok := view[*value.Hash](c, c.Args[1]); !ok {
		return
	}
	n, ok := c.ArgInt(2)
	if !ok {
		return
	}
	at, ok := fieldTime(c, n, unit)
	if !ok {
		return
	}
	var o fieldOptions
	if !o.parseConditions(c) {
		return
	}
	codes := make([]int64, len(o.fields))
	expireNamed(c, o.fields, 1, func(h *value.Hash, i int, name []byte) (changed, deleted bool) {
		codes[i] = expireField(c, h, name, at, o.when)
		return codes[i] == fieldExpires, codes[i] == fieldDeleted
	}, func(i int) { codes[i] = fieldAbsent })
	c.Array(len(codes))
	for _, code := range codes {
		c.Int(code)
	}
}

// parseConditions reads the arguments of HEXPIRE behind the time.
func (o *fieldOptions) parseConditions(c *Call) (ok bool) {
	conditions := []struct {
		word string
		set  *bool
	}{{"NX", &o.when.nx}, {"XX", &o.when.xx}, {"GT", &o.when.gt}, {"LT", &o.when.lt}}
next:
	for i := 3; i < len(c.Args); {
		if isWord(c.Args[i], "FIELDS") {
			if i, ok = o.parseFields(c, i, 1, "ERR Parameter `numFields` should be greater than 0"); !ok {
				return false
			}
			continue
		}
		for _, condition := range conditions {
			if isWord(c.Args[i], condition.word) {
				if o.when != (expireWhen{}) && !*condition.set {
					c.Fail("ERR Multiple condition flags specified")
					return false
				}
				*condition.set = true
				i++
				continue next
			}
		}
		c.Fail("ERR unknown argument: " + string(c.Args[i]))
		return false
	}
	if o.fields == nil {
		c.Fail(msgFieldsMissing)
	}
	return o.fields != nil
}

// The replies of HEXPIRE and similar for a field.
const (
	fieldAbsent  = -2
	fieldForever = -1 // it does not expire
	fieldRefused = 0  // the condition is not met
	fieldExpires = 1  // or, for HPERSIST, does so no longer
	fieldDeleted = 2  // the time has passed
)

func expireField(c *Call, h *value.Hash, name []byte, at int64, when expireWhen) int64 {
	if _, has := h.Get(name); !has {
		return fieldAbsent
	}
	if !when.allows(h.Expiry(name), at) {
		return fieldRefused
	}
	if at <= c.Now {
		h.Delete(name)
		return fieldDeleted
	}
	h.Expire(name, at)
	return fieldExpires
}

// expireNamed calls change for every field, and absent instead if there is no key. It adds the events for
// fields that expire, and for deleted ones.
func expireNamed(c *Call, fields [][]byte, step int, change func(h *value.Hash, i int, name []byte) (changed, deleted bool), absent func(i int)) {
	key := c.Args[1]
	found := false
	edit(c, key, "", func(h *value.Hash) bool {
		found = true
		anyChanged, anyDeleted := false, false
		for i := 0; i < len(fields); i += step {
			changed, deleted := change(h, i, fields[i])
			anyChanged, anyDeleted = anyChanged || changed, anyDeleted || deleted
		}
		if anyChanged {
			c.Notify(ClassHash, "hexpire", key)
		}
		if anyDeleted {
			c.Notify(ClassHash, "hdel", key)
		}
		return anyChanged || anyDeleted
	})
	for i := 0; i < len(fields) && !found; i += step {
		absent(i)
	}
}

// plainFields reads FIELDS numfields field [field ...] from argument 2 on, for commands without options.
func plainFields(c *Call) ([][]byte, bool) {
	if !isWord(c.Args[2], "FIELDS") {
		c.Fail("ERR Mandatory argument FIELDS is missing or not at the right position")
		return nil, false
	}
	n, ok := value.ParseInt(c.Args[3])
	if !ok || n < 1 {
		c.Fail("ERR Number of fields must be a positive integer")
		return nil, false
	}
	if n != int64(len(c.Args)-4) {
		c.Fail(msgFieldCount)
		return nil, false
	}
	return c.Args[4:], true
}

// httl is HTTL key FIELDS numfields field [field ...] and its variants. Seconds are rounded up.
func httl(c *Call, unit expireUnit) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	fields, ok := plainFields(c)
	if !ok {
		return
	}
	c.Array(len(fields))
	for _, name := range fields {
		has := false
		if h != nil {
			_, has = h.Get(name)
		}
		if !has {
			c.Int(fieldAbsent)
			continue
		}
		ms := h.Expiry(name)
		if ms == 0 {
			c.Int(fieldForever)
			continue
		}
		if !unit.absolute {
			ms -= c.Now
		}
		if !unit.millis {
			ms = (ms + 999) / 1000
		}
		c.Int(ms)
	}
}

func cmdHPersist(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	fields, ok := plainFields(c)
	if !ok {
		return
	}
	c.Array(len(fields))
	if h == nil {
		for range fields {
			c.Int(fieldAbsent)
		}
		return
	}
	edit(c, c.Args[1], "hpersist", func(h *value.Hash) (changed bool) {
		for _, name := range fields {
			if _, has := h.Get(name); !has {
				c.Int(fieldAbsent)
			} else if h.Expiry(name) == 0 {
				c.Int(fieldForever)
			} else {
				h.Expire(name, 0)
				changed = true
				c.Int(fieldExpires)
			}
		}
		return changed
	})
}

// bulkFields replies with the values of fields.
func bulkFields(c *Call, h *value.Hash, fields [][]byte) {
	c.Array(len(fields))
	for _, name := range fields {
		bulkField(c, h, name)
	}
}

func bulkField(c *Call, h *value.Hash, name []byte) (has bool) {
	var val []byte
	if h != nil {
		val, has = h.Get(name)
	}
	if has {
		c.Bulk(val)
	} else {
		c.Null()
	}
	return has
}

func cmdHGetDel(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	fields, ok := plainFields(c)
	if !ok {
		return
	}
	if h == nil {
		bulkFields(c, nil, fields)
		return
	}
	c.Array(len(fields))
	edit(c, c.Args[1], "hdel", func(h *value.Hash) (changed bool) {
		for _, name := range fields {
			if bulkField(c, h, name) {
				h.Delete(name)
				changed = true
			}
		}
		return changed
	})
}

// parseTimes reads the options of HGETEX and HSETEX from argument 2 on; last is the one that excludes
// the times.
func (o *fieldOptions) parseTimes(c *Call, step int, last string, lastSet *bool) (ok bool) {
	for i := 2; i < len(c.Args); {
		arg := c.Args[i]
		unit, isTime := timeOption(arg)
		switch {
		case isWord(arg, "FIELDS"):
			if i, ok = o.parseFields(c, i, step, "ERR invalid number of fields"); !ok {
				return false
			}
			continue
		case isTime || isWord(arg, last):
			if o.hasTime || *lastSet {
				c.Fail("ERR Only one of EX, PX, EXAT, PXAT or " + last + " arguments can be specified")
				return false
			}
			if !isTime {
				*lastSet = true
				break
			}
			if i++; i == len(c.Args) {
				c.Fail("ERR missing expire time")
				return false
			}
			n, ok := c.ArgInt(i)
			if !ok {
				return false
			}
			if o.at, ok = fieldTime(c, n, unit); !ok {
				return false
			}
			o.hasTime = true
		case step == 2 && (isWord(arg, "FNX") || isWord(arg, "FXX")):
			if o.fnx || o.fxx {
				c.Fail("ERR Only one of FXX or FNX arguments can be specified")
				return false
			}
			o.fnx = isWord(arg, "FNX")
			o.fxx = !o.fnx
		case step == 2 && c.Level >= redis8Level && o.when == (expireWhen{}) && ofKey(arg):
			o.when.nx = isWord(arg, "NX")
			o.when.xx = !o.when.nx
		default:
			c.Fail("ERR unknown argument: " + string(arg))
			return false
		}
		i++
	}
	if o.fields == nil {
		c.Fail(msgFieldsMissing)
	}
	return o.fields != nil
}

// ofKey reports whether an argument is NX or XX, with which HSETEX of Valkey asks whether the key exists.
func ofKey(arg []byte) bool { return isWord(arg, "NX") || isWord(arg, "XX") }

func timeOption(arg []byte) (unit expireUnit, ok bool) {
	switch {
	case isWord(arg, "EX"):
	case isWord(arg, "PX"):
		unit.millis = true
	case isWord(arg, "EXAT"):
		unit.absolute = true
	case isWord(arg, "PXAT"):
		unit = expireUnit{millis: true, absolute: true}
	default:
		return unit, false
	}
	return unit, true
}

// cmdHGetEx is HGETEX key [EX|PX|EXAT|PXAT time|PERSIST] FIELDS numfields field [field ...].
func cmdHGetEx(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	var o fieldOptions
	if !o.parseTimes(c, 1, "PERSIST", &o.persist) {
		return
	}
	bulkFields(c, h, o.fields)
	switch {
	case o.hasTime:
		o.expire(c, 1)
	case o.persist:
		edit(c, c.Args[1], "hpersist", func(h *value.Hash) (changed bool) {
			for _, name := range o.fields {
				if h.Expiry(name) != 0 {
					h.Expire(name, 0)
					changed = true
				}
			}
			return changed
		})
	}
}

// expire lets the fields expire that exist, of which each has step words.
func (o *fieldOptions) expire(c *Call, step int) {
	expireNamed(c, o.fields, step, func(h *value.Hash, _ int, name []byte) (changed, deleted bool) {
		code := expireField(c, h, name, o.at, expireWhen{})
		return code == fieldExpires, code == fieldDeleted
	}, func(int) {})
}

// cmdHSetEx is HSETEX key [FNX|FXX] [EX|PX|EXAT|PXAT time|KEEPTTL] FIELDS numfields field value
// [field value ...]. It replies with 1 if it has set all fields, else 0.
func cmdHSetEx(c *Call) {
	var o fieldOptions
	if !o.parseTimes(c, 2, "KEEPTTL", &o.keepTTL) {
		return
	}
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	if o.when.nx && h != nil || o.when.xx && h == nil {
		c.Int(0)
		return
	}
	for i := 0; i < len(o.fields) && (o.fnx || o.fxx); i += 2 {
		has := false
		if h != nil {
			_, has = h.Get(o.fields[i])
		}
		if has == o.fnx {
			c.Int(0)
			return
		}
	}
	editOrCreate(c, c.Args[1], "hset", func(h *value.Hash) bool {
		for i := 0; i < len(o.fields); i += 2 {
			if o.keepTTL {
				h.Update(o.fields[i], o.fields[i+1])
			} else {
				h.Set(o.fields[i], o.fields[i+1])
			}
		}
		return true
	})
	if o.hasTime {
		o.expire(c, 2)
	}
	c.Int(1)
}
