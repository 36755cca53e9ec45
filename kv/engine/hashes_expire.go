package engine

import (
	"math"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// hashExpireCommands give single fields of a hash an expiry time. The zero expireUnit means seconds
// from now.
var hashExpireCommands = commandFuncs{
	"hexpire":     func(c *Call) { expireHashFields(c, expireUnit{}) },
	"hexpireat":   func(c *Call) { expireHashFields(c, expireUnit{absolute: true}) },
	"hexpiretime": func(c *Call) { replyFieldTTLs(c, expireUnit{absolute: true}) },
	"hgetdel":     cmdHGetDel,
	"hgetex":      cmdHGetEx,
	"hpersist":    cmdHPersist,
	"hpexpire":    func(c *Call) { expireHashFields(c, expireUnit{millis: true}) },
	"hpexpireat":  func(c *Call) { expireHashFields(c, expireUnit{millis: true, absolute: true}) },
	"hpexpiretime": func(c *Call) {
		replyFieldTTLs(c, expireUnit{millis: true, absolute: true})
	},
	"hpttl":  func(c *Call) { replyFieldTTLs(c, expireUnit{millis: true}) },
	"hsetex": cmdHSetEx,
	"httl":   func(c *Call) { replyFieldTTLs(c, expireUnit{}) },
}

// fieldExpiryLevel is the first log format version with expiring hash fields and HSCAN's NOVALUES.
const fieldExpiryLevel = 4

// expireFields removes up to limit expired fields from a hash, and the key if no field is left. It
// returns the number of removed fields.
func (c *Call) expireFields(ent *keyspace.Entry, limit int) (n int) {
	editEntry(c, ent, ent.Name(), "hexpired", func(h *value.Hash) bool {
		n = h.DeleteExpired(c.Now, limit)
		return n > 0
	})
	c.expiredFields += int64(n)
	c.charge(3 * elementSteps * n)
	return n
}

// withoutExpiredFields returns a hash entry without its expired fields, or nil if all of them have
// expired. A write removes the fields, whereas a read only hides them. So does a write during a
// migration, when the source decides what expires. The removal runs without ACL checks (unguarded),
// because the client may only be permitted to read the key.
func (c *Call) withoutExpiredFields(ent *keyspace.Entry) *keyspace.Entry {
	if !c.Writes || c.Store.ExpirySuspended(ent) {
		return ent.WithoutExpiredFields(c.Now)
	}
	c.unguarded(func() { c.expireFields(ent, math.MaxInt) })
	if ent.Val.Elements() == 0 {
		return nil
	}
	return ent
}

// fieldOptions holds the arguments of the commands that set the expiry times of fields. As in Redis
// 8, the options may come in any order.
type fieldOptions struct {
	fields [][]byte // for HSETEX, names and values alternate

	when             expireCondition // for HSETEX, NX and XX refer to the existence of the key
	hasTime          bool            // at is set
	at               int64           // unix ms
	keepTTL          bool
	persist          bool
	ifNoFieldExists  bool // FNX
	ifAllFieldsExist bool // FXX
}

const (
	msgFieldsMissing = "ERR missing FIELDS argument"
	msgFieldsTwice   = "ERR FIELDS keyword specified multiple times"
	msgFieldCount    = "ERR The `numfields` parameter must match the number of arguments"
	msgFieldExpiry   = "ERR invalid expire time, must be >= 0"
)

// parseFields parses FIELDS numfields field ... from argument i on, and returns the index of the
// next argument. Each field takes step arguments. errCount is the error reply for an invalid
// numfields.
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
	next = first + int(n)*step
	if next > len(c.Args) {
		c.Fail("ERR wrong number of arguments")
		return 0, false
	}
	o.fields = c.Args[first:next]
	return next, true
}

// fieldExpiryTime converts the time argument n to unix ms. It replies with an error if n is out of
// range.
func fieldExpiryTime(c *Call, n int64, unit expireUnit) (at int64, ok bool) {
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
		c.failInvalidExpiry()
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

// expireHashFields implements HEXPIRE key time [NX|XX|GT|LT] FIELDS numfields field [field ...] and
// its variants.
func expireHashFields(c *Call, unit expireUnit) {
	if _, ok := view[*value.Hash](c, c.Args[1]); !ok {
		return
	}
	n, ok := c.ArgInt(2)
	if !ok {
		return
	}
	at, ok := fieldExpiryTime(c, n, unit)
	if !ok {
		return
	}
	var o fieldOptions
	if !o.parseConditions(c) {
		return
	}
	codes := make([]int64, len(o.fields))
	editFieldExpiries(c, o.fields, 1 /* step */, func(h *value.Hash, i int, name []byte) (changed, deleted bool) {
		codes[i] = expireField(c, h, name, at, o.when)
		return codes[i] == fieldExpires, codes[i] == fieldDeleted
	}, func(i int) { codes[i] = fieldAbsent })
	c.Array(len(codes))
	for _, code := range codes {
		c.Int(code)
	}
}

// parseConditions parses the arguments of HEXPIRE that follow the time.
func (o *fieldOptions) parseConditions(c *Call) (ok bool) {
	conditions := []struct {
		word string
		set  *bool
	}{{"NX", &o.when.nx}, {"XX", &o.when.xx}, {"GT", &o.when.gt}, {"LT", &o.when.lt}}
next:
	for i := 3; i < len(c.Args); {
		if isWord(c.Args[i], "FIELDS") {
			if i, ok = o.parseFields(c, i, 1 /* step */, "ERR Parameter `numFields` should be greater than 0"); !ok {
				return false
			}
			continue
		}
		for _, condition := range conditions {
			if isWord(c.Args[i], condition.word) {
				if o.when != (expireCondition{}) && !*condition.set {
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

// HEXPIRE and similar commands reply with one of these codes for each field.
const (
	fieldAbsent   = -2
	fieldNoExpiry = -1 // the field has no expiry time
	fieldRefused  = 0  // the condition is not met
	fieldExpires  = 1  // the expiry time was set or, for HPERSIST, removed
	fieldDeleted  = 2  // the time has already passed
)

// expireField sets the expiry time of one field and returns the code for the reply.
func expireField(c *Call, h *value.Hash, name []byte, at int64, when expireCondition) int64 {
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

// editFieldExpiries calls change for every field in fields, or absent if the key does not exist.
// step is as for parseFields. It records the event hexpire if change has set an expiry time, and
// hdel if change has deleted a field.
func editFieldExpiries(c *Call, fields [][]byte, step int, change func(h *value.Hash, i int, name []byte) (changed, deleted bool), absent func(i int)) {
	key := c.Args[1]
	found := false
	edit(c, key, noEvent, func(h *value.Hash) bool {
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

// argFields parses FIELDS numfields field [field ...] from argument 2 on, for commands without
// options.
func argFields(c *Call) ([][]byte, bool) {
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

// replyFieldTTLs implements HTTL key FIELDS numfields field [field ...] and its variants. Seconds
// are rounded up.
func replyFieldTTLs(c *Call, unit expireUnit) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	fields, ok := argFields(c)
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
			c.Int(fieldNoExpiry)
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
	fields, ok := argFields(c)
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
				c.Int(fieldNoExpiry)
			} else {
				h.Expire(name, 0)
				changed = true
				c.Int(fieldExpires)
			}
		}
		return changed
	})
}

// replyFieldValues replies with the values of fields. h may be nil.
func replyFieldValues(c *Call, h *value.Hash, fields [][]byte) {
	c.Array(len(fields))
	for _, name := range fields {
		replyFieldValue(c, h, name)
	}
}

// replyFieldValue replies with the value of a field, or with null, and reports whether the field
// exists. h may be nil.
func replyFieldValue(c *Call, h *value.Hash, name []byte) (has bool) {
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
	fields, ok := argFields(c)
	if !ok {
		return
	}
	if h == nil {
		replyFieldValues(c, nil, fields)
		return
	}
	c.Array(len(fields))
	edit(c, c.Args[1], "hdel", func(h *value.Hash) (changed bool) {
		for _, name := range fields {
			if replyFieldValue(c, h, name) {
				h.Delete(name)
				changed = true
			}
		}
		return changed
	})
}

// parseTimeOptions parses the options of HGETEX and HSETEX from argument 2 on. step is the number
// of arguments per field: 1 for HGETEX, and 2 for HSETEX, which has further options. alternative is
// the option that excludes an expiry time (PERSIST or KEEPTTL), and alternativeSet records whether
// it was given.
func (o *fieldOptions) parseTimeOptions(c *Call, step int, alternative string, alternativeSet *bool) (ok bool) {
	isHSetEx := step == 2
	for i := 2; i < len(c.Args); {
		arg := c.Args[i]
		unit, isTime := parseExpiryUnit(arg)
		switch {
		case isWord(arg, "FIELDS"):
			if i, ok = o.parseFields(c, i, step, "ERR invalid number of fields"); !ok {
				return false
			}
			continue
		case isTime || isWord(arg, alternative):
			if o.hasTime || *alternativeSet {
				c.Fail("ERR Only one of EX, PX, EXAT, PXAT or " + alternative + " arguments can be specified")
				return false
			}
			if !isTime {
				*alternativeSet = true
				break
			}
			i++
			if i == len(c.Args) {
				c.Fail("ERR missing expire time")
				return false
			}
			n, ok := c.ArgInt(i)
			if !ok {
				return false
			}
			if o.at, ok = fieldExpiryTime(c, n, unit); !ok {
				return false
			}
			o.hasTime = true
		case isHSetEx && (isWord(arg, "FNX") || isWord(arg, "FXX")):
			if o.ifNoFieldExists || o.ifAllFieldsExist {
				c.Fail("ERR Only one of FXX or FNX arguments can be specified")
				return false
			}
			o.ifNoFieldExists = isWord(arg, "FNX")
			o.ifAllFieldsExist = !o.ifNoFieldExists
		case isHSetEx && c.Level >= redis8Level && o.when == (expireCondition{}) && isKeyCondition(arg):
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

// isKeyCondition reports whether an argument is NX or XX, which Valkey's HSETEX accepts as
// conditions on the existence of the key.
func isKeyCondition(arg []byte) bool { return isWord(arg, "NX") || isWord(arg, "XX") }

// cmdHGetEx implements HGETEX key [EX|PX|EXAT|PXAT time|PERSIST] FIELDS numfields field [field ...].
func cmdHGetEx(c *Call) {
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	var o fieldOptions
	if !o.parseTimeOptions(c, 1 /* step */, "PERSIST", &o.persist) {
		return
	}
	replyFieldValues(c, h, o.fields)
	switch {
	case o.hasTime:
		o.applyExpiry(c, 1 /* step */)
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

// applyExpiry sets the expiry time of each listed field that exists. step is as for parseFields.
func (o *fieldOptions) applyExpiry(c *Call, step int) {
	editFieldExpiries(c, o.fields, step, func(h *value.Hash, _ int, name []byte) (changed, deleted bool) {
		code := expireField(c, h, name, o.at, expireCondition{})
		return code == fieldExpires, code == fieldDeleted
	}, func(int) {})
}

// cmdHSetEx implements HSETEX key [FNX|FXX] [EX|PX|EXAT|PXAT time|KEEPTTL] FIELDS numfields field
// value [field value ...]. It replies with 1 if it set the fields, and with 0 if a condition
// failed.
func cmdHSetEx(c *Call) {
	var o fieldOptions
	if !o.parseTimeOptions(c, 2 /* step */, "KEEPTTL", &o.keepTTL) {
		return
	}
	h, ok := view[*value.Hash](c, c.Args[1])
	if !ok {
		return
	}
	if (o.when.nx && h != nil) || (o.when.xx && h == nil) {
		c.Int(0)
		return
	}
	for i := 0; i < len(o.fields) && (o.ifNoFieldExists || o.ifAllFieldsExist); i += 2 {
		has := false
		if h != nil {
			_, has = h.Get(o.fields[i])
		}
		if (o.ifNoFieldExists && has) || (o.ifAllFieldsExist && !has) {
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
		o.applyExpiry(c, 2 /* step */)
	}
	c.Int(1)
}
