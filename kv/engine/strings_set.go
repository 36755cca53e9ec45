package engine

import (
	"math"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// setOptions are the options of SET, MSETEX and GETEX.
type setOptions struct {
	nx, xx, get, keepTTL, persist bool
	// IFEQ, IFNE, IFDEQ or IFDNE
	when      stringCondition
	expiryArg int // argument index of the expiry time, or 0 if absent
	unit      expireUnit
}

// parseExpiryUnit returns the unit of the option EX, PX, EXAT or PXAT. ok is false for any other
// argument.
func parseExpiryUnit(arg []byte) (unit expireUnit, ok bool) {
	switch {
	case isWord(arg, "EX"):
		return expireUnit{}, true
	case isWord(arg, "PX"):
		return expireUnit{millis: true}, true
	case isWord(arg, "EXAT"):
		return expireUnit{absolute: true}, true
	case isWord(arg, "PXAT"):
		return expireUnit{millis: true, absolute: true}, true
	}
	return unit, false
}

// repeatedExpiryLevel is the first log format version in which SET accepts the same expiry option
// more than once. The last occurrence wins.
const repeatedExpiryLevel = 4

// repeatsExpiry reports whether a call of SET or GETEX has more than one expiry option.
func repeatsExpiry(args [][]byte) bool {
	n := 0
	for _, arg := range args[2:] {
		if _, ok := parseExpiryUnit(arg); ok {
			n++
		}
	}
	return n > 1
}

// setSyntax identifies the command whose options parseSet parses.
type setSyntax uint8

const (
	syntaxSet setSyntax = iota
	syntaxMSetEX
	syntaxGetEX
)

// parseSet parses the options of SET, MSETEX or GETEX, starting at argument from. An option that
// conflicts with an earlier option matches no case, and is a syntax error.
func parseSet(c *Call, from int, syntax setSyntax) (o setOptions, ok bool) {
	setsValue := syntax != syntaxGetEX
	for i := from; i < len(c.Args); i++ {
		arg := c.Args[i]
		u, isExpiry := parseExpiryUnit(arg)
		hasValue := i+1 < len(c.Args)
		expiryAllowed := o.expiryArg == 0 || (u == o.unit && c.Level >= repeatedExpiryLevel)
		comparisonAllowed := syntax == syntaxSet && !o.nx && !o.xx && c.Level >= redis8Level
		switch {
		case isExpiry && hasValue && expiryAllowed && !o.keepTTL && !o.persist:
			i++
			o.unit, o.expiryArg = u, i
		case comparisonAllowed && hasValue && o.when.parse(arg, c.Args[i+1]):
			i++
		case setsValue && !o.xx && isWord(arg, "NX"):
			o.nx = true
		case setsValue && !o.nx && isWord(arg, "XX"):
			o.xx = true
		case syntax == syntaxSet && isWord(arg, "GET"):
			o.get = true
		case setsValue && o.expiryArg == 0 && isWord(arg, "KEEPTTL"):
			o.keepTTL = true
		case !setsValue && o.expiryArg == 0 && isWord(arg, "PERSIST"):
			o.persist = true
		default:
			c.Fail(msgSyntax)
			return o, false
		}
	}
	return o, true
}

// expireAt returns the expiry time that the options set, or 0 for none.
func expireAt(c *Call, o setOptions) (at int64, ok bool) {
	if o.expiryArg == 0 {
		return 0, true
	}
	return argExpiry(c, o.expiryArg, o.unit)
}

// cmdSet implements SET key value [NX|XX|IFEQ|IFNE|IFDEQ|IFDNE value] [GET] [EX|PX|EXAT|PXAT time|KEEPTTL].
func cmdSet(c *Call) {
	o, ok := parseSet(c, 3, syntaxSet)
	if !ok {
		return
	}
	at, ok := expireAt(c, o)
	if !ok {
		return
	}
	key := c.Args[1]
	var ent *keyspace.Entry
	if o.get {
		ent, ok = c.GetString(key)
	} else {
		ent = c.Get(key)
	}
	if !ok {
		return
	}
	changes := (!o.nx || ent == nil) && (!o.xx || ent != nil)
	if changes {
		if changes, ok = c.checkCondition(&o.when, ent); !ok {
			return
		}
	}
	switch {
	case o.get && ent != nil:
		c.replyString(ent.Val)
	case o.get || !changes:
		c.Null()
	}
	if !changes {
		return
	}
	ent = c.SetString(key, c.Args[2], o.keepTTL)
	c.Notify(ClassString, "set", key)
	if at != 0 {
		c.SetExpire(ent, at)
		c.Notify(ClassGeneric, "expire", key)
	}
	if !o.get {
		c.OK()
	}
}

func cmdSetNX(c *Call) {
	if c.Get(c.Args[1]) != nil {
		c.Int(0)
		return
	}
	c.createString(c.Args[1], c.Args[2])
	c.Notify(ClassString, "set", c.Args[1])
	c.Int(1)
}

func cmdSetEX(c *Call)  { setEX(c, expireUnit{}) }
func cmdPSetEX(c *Call) { setEX(c, expireUnit{millis: true}) }

func setEX(c *Call, unit expireUnit) {
	at, ok := argExpiry(c, 2, unit)
	if !ok {
		return
	}
	ent := c.SetString(c.Args[1], c.Args[3], false /* keepTTL */)
	c.SetExpire(ent, at)
	c.Notify(ClassString, "set", c.Args[1])
	c.Notify(ClassGeneric, "expire", c.Args[1])
	c.OK()
}

func cmdGetSet(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	if !ok {
		return
	}
	if ent == nil {
		c.Null()
	} else {
		c.replyString(ent.Val)
	}
	c.SetString(c.Args[1], c.Args[2], false /* keepTTL */)
	c.Notify(ClassString, "set", c.Args[1])
}

func cmdMSet(c *Call) {
	if len(c.Args)%2 == 0 {
		c.failWrongArity()
		return
	}
	msetAll(c)
	c.OK()
}

func cmdMSetNX(c *Call) {
	if len(c.Args)%2 == 0 {
		c.failWrongArity()
		return
	}
	for i := 1; i < len(c.Args); i += 2 {
		if c.Get(c.Args[i]) != nil {
			c.Int(0)
			return
		}
	}
	msetAll(c)
	c.Int(1)
}

// msetAll sets the keys of MSET or MSETNX, whose arguments are keys and values, alternating.
func msetAll(c *Call) {
	for i := 1; i < len(c.Args); i += 2 {
		c.SetString(c.Args[i], c.Args[i+1], false /* keepTTL */)
		c.Notify(ClassString, "set", c.Args[i])
	}
}

// cmdMSetEX implements MSETEX numkeys key value [key value ...] [NX|XX] [EX|PX|EXAT|PXAT time|KEEPTTL].
func cmdMSetEX(c *Call) {
	n, ok := value.ParseInt(c.Args[1])
	if !ok || n <= 0 || n > math.MaxInt32 {
		c.Fail("ERR invalid numkeys value")
		return
	}
	if int64(len(c.Args)-2) < 2*n {
		c.Fail("ERR wrong number of key-value pairs")
		return
	}
	end := int(2 + 2*n)
	o, ok := parseSet(c, end, syntaxMSetEX)
	if !ok {
		return
	}
	at, ok := expireAt(c, o)
	if !ok {
		return
	}
	for i := 2; i < end && (o.nx || o.xx); i += 2 {
		exists := c.Get(c.Args[i]) != nil
		if exists != o.xx { // XX needs every key to exist, and NX needs every key to be absent
			c.Int(0)
			return
		}
	}
	for i := 2; i < end; i += 2 {
		ent := c.SetString(c.Args[i], c.Args[i+1], o.keepTTL)
		c.Notify(ClassString, "set", c.Args[i])
		if at != 0 {
			c.SetExpire(ent, at)
			c.Notify(ClassGeneric, "expire", c.Args[i])
		}
	}
	c.Int(1)
}

// maxString is the longest string, Redis's proto-max-bulk-len.
const maxString = 512 << 20

func cmdAppend(c *Call) {
	key, tail := c.Args[1], c.Args[2]
	ent, ok := c.GetString(key)
	if !ok {
		return
	}
	if ent == nil {
		putString(c, nil, key, value.NewString(tail), "append")
		c.Int(int64(len(tail)))
		return
	}
	before := value.Len(ent.Val)
	if before+len(tail) > maxString {
		c.Fail(msgTooLong)
		return
	}
	length := editString(c, ent, key, "append", func(b []byte) { copy(b[before:], tail) }, byteRange{from: before, to: before + len(tail)})
	c.Int(int64(length))
}

func cmdSetRange(c *Call) {
	key, patch := c.Args[1], c.Args[3]
	offset, ok := c.ArgInt(2)
	if !ok {
		return
	}
	if offset < 0 {
		c.Fail(msgOffset)
		return
	}
	ent, ok := c.GetString(key)
	if !ok {
		return
	}
	if len(patch) == 0 {
		n := 0
		if ent != nil {
			n = value.Len(ent.Val)
		}
		c.Int(int64(n))
		return
	}
	if offset > math.MaxInt64-int64(len(patch)) || offset+int64(len(patch)) > maxString {
		c.Fail(msgTooLong)
		return
	}
	length := editString(c, ent, key, "setrange", func(b []byte) { copy(b[offset:], patch) }, byteRange{from: int(offset), to: int(offset) + len(patch)})
	c.Int(int64(length))
}
