package engine

import (
	"errors"
	"math"

	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// cmdDump implements DUMP key. It replies with the value in RDB format, which Redis's RESTORE
// accepts.
func cmdDump(c *Call) {
	ent := c.Get(c.Args[1])
	if ent == nil {
		c.Null()
		return
	}
	v := ent.Val
	c.require(4*v.Elements()+value.Weight(v)/encodedPerStep, 2*value.Weight(v))
	c.Bulk(rdb.AppendDump(nil, v.Type().RDB, v.Elements(), func(add func(a, b []byte)) {
		v.EachElement(func(a, b []byte) bool {
			add(a, b)
			return true
		})
	}))
}

// dumpLoader is an rdb.Visitor that builds the value of a dump. The reader calls Key with the type,
// Part for each element, and then End. An element is a pair such as a field and its value; b is
// empty for types that need only a.
type dumpLoader struct {
	call *Call
	val  value.Value
	size int // bytes of the elements so far
}

var errDumpKind = errors.New("ERR RESTORE: this store has no such type")

// Key implements rdb.Visitor.
func (r *dumpLoader) Key(k rdb.Key) error {
	t := value.TypeOfRDB(k.Kind)
	// A type is unknown in log entries of an older format version than its own.
	if t == nil || t.Level > r.call.Level {
		return errDumpKind
	}
	r.val = t.New()
	return nil
}

// Part implements rdb.Visitor.
func (r *dumpLoader) Part(a, b []byte) error {
	r.call.require(2*elementSteps+(len(a)+len(b))/encodedPerStep, elementBytes/2+len(a)+len(b))
	r.size += len(a) + len(b)
	if r.size > maxString || !r.val.AddElement(a, b) {
		return rdb.ErrFormat
	}
	return nil
}

// Expand implements rdb.Expander. It charges for decompressing a string to size bytes.
func (r *dumpLoader) Expand(size int) { r.call.require(size/encodedPerStep, size) }

// End implements rdb.Visitor.
func (r *dumpLoader) End() error {
	r.val = value.Build(r.val)
	return nil
}

// cmdRestore implements RESTORE key ttl dump [REPLACE] [ABSTTL] [IDLETIME s] [FREQ n]. It checks
// for errors in the same order as Redis.
func cmdRestore(c *Call) {
	o, ok := parseRestoreOptions(c)
	if !ok {
		return
	}
	key := c.Args[1]
	old := c.Get(key)
	if old != nil && !o.replace {
		c.Fail("BUSYKEY Target key name already exists.")
		return
	}
	ttl, ok := c.ArgInt(2)
	if !ok {
		return
	}
	if ttl < 0 {
		c.Fail("ERR Invalid TTL value, must be >= 0")
		return
	}
	val, ok := readDump(c, c.Args[3])
	if !ok {
		return
	}
	if ttl > 0 && !o.absolute {
		if ttl > math.MaxInt64-c.Now {
			c.failInvalidExpiry()
			return
		}
		ttl += c.Now
	}
	if ttl > 0 && c.hasPassed(ttl) { // expired already
		if old != nil {
			c.Remove(old)
			c.Notify(ClassGeneric, "del", key)
		}
		c.OK()
		return
	}
	ent := c.SetKey(key, val, false /* keepTTL */)
	c.SetExpire(ent, ttl)
	// c.usage holds the statistics for LRU and LFU eviction. It is nil if they are not recorded.
	if c.usage != nil && o.setUsage != nil {
		o.setUsage(c.usage, c.DB, key, c.Now)
	}
	c.Notify(ClassGeneric, "restore", key)
	c.OK()
}

// restoreOptions holds the options of RESTORE.
type restoreOptions struct {
	replace, absolute bool
	setUsage          func(u *usageTable, db uint8, key []byte, now int64) // applies IDLETIME or FREQ; nil without them
}

func parseRestoreOptions(c *Call) (o restoreOptions, ok bool) {
	idle, freq := false, false
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch arg := c.Args[i]; {
		case isWord(arg, "REPLACE"):
			o.replace = true
		case isWord(arg, "ABSTTL"):
			o.absolute = true
		// IDLETIME and FREQ exclude each other.
		case isWord(arg, "IDLETIME") && more && !freq, isWord(arg, "FREQ") && more && !idle:
			i++
			n, ok := c.ArgInt(i)
			if !ok {
				return o, false
			}
			idle = isWord(arg, "IDLETIME")
			freq = !idle
			if idle && n < 0 {
				c.Fail("ERR Invalid IDLETIME value, must be >= 0")
				return o, false
			}
			if freq && (n < 0 || n > 255) {
				c.Fail("ERR Invalid FREQ value, must be >= 0 and <= 255")
				return o, false
			}
			if freq {
				o.setUsage = func(u *usageTable, db uint8, key []byte, now int64) { u.setFrequency(db, key, now, uint32(n)) }
			} else {
				o.setUsage = func(u *usageTable, db uint8, key []byte, now int64) { u.setIdle(db, key, now, n) }
			}
		default:
			c.Fail(msgSyntax)
			return o, false
		}
	}
	return o, true
}

// readDump decodes the value of a dump. On failure it replies with the error.
func readDump(c *Call, dump []byte) (value.Value, bool) {
	r := dumpLoader{call: c}
	err := rdb.ReadDump(dump, &r)
	switch {
	case errors.Is(err, rdb.ErrChecksum), errors.Is(err, rdb.ErrVersion):
		c.Fail("ERR DUMP payload version or checksum are wrong")
	case errors.Is(err, errDumpKind):
		c.Fail(err.Error())
	case err != nil, r.val == nil:
		c.Fail("ERR Bad data format")
	default:
		return r.val, true
	}
	return nil, false
}

// cmdMemoryUsage implements MEMORY USAGE key [SAMPLES n]. SAMPLES is validated but has no effect.
func cmdMemoryUsage(c *Call) {
	for i := 3; i < len(c.Args); i += 2 {
		if !isWord(c.Args[i], "SAMPLES") || i+1 == len(c.Args) {
			c.Fail(msgSyntax)
			return
		}
		n, ok := c.ArgInt(i + 1)
		if !ok {
			return
		}
		if n < 0 {
			c.Fail(msgSyntax)
			return
		}
	}
	ent := c.Get(c.Args[2])
	switch {
	case ent == nil:
		c.Null()
	case c.Writes: // a script may store it, so replicas must agree
		estimate := value.Estimate(ent.Val)
		c.charge(estimate / max(ent.Val.Elements(), 1) / encodedPerStep) // a stream encodes its samples
		c.Int(int64(len(ent.Name()) + estimate))
	default:
		c.Int(ent.Size())
	}
}
