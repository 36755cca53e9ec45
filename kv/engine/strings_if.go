package engine

import (
	"bytes"
	"fmt"

	"github.com/zeebo/xxh3"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// condition compares a string with an argument, or the digest of the string.
type condition struct {
	is  comparison
	arg []byte
}

type comparison uint8

const (
	always comparison = iota
	ifEqual
	ifNotEqual
	ifDigestEqual
	ifDigestNotEqual
)

func comparisonOf(word []byte) comparison {
	switch {
	case isWord(word, "IFEQ"):
		return ifEqual
	case isWord(word, "IFNE"):
		return ifNotEqual
	case isWord(word, "IFDEQ"):
		return ifDigestEqual
	case isWord(word, "IFDNE"):
		return ifDigestNotEqual
	}
	return always
}

// parse takes an option with its argument; false if it is none, or another one than before.
func (w *condition) parse(word, arg []byte) bool {
	is := comparisonOf(word)
	if is == always || w.is != always && w.is != is {
		return false
	}
	w.is, w.arg = is, arg
	return true
}

// holds reports whether the condition holds for the entry of a key, nil if that is absent. It is not ok
// after replying with an error.
func (c *Call) holds(w *condition, ent *keyspace.Entry) (holds, ok bool) {
	negated := w.is == ifNotEqual || w.is == ifDigestNotEqual
	switch {
	case w.is == always:
		return true, true
	case ent == nil:
		return negated, true
	}
	if ent.Val.Type().Name != "string" {
		c.Fail(msgWrongType)
		return false, false
	}
	var buf [20]byte
	old := value.Bytes(ent.Val, buf[:])
	if w.is == ifEqual || w.is == ifNotEqual {
		return bytes.Equal(old, w.arg) != negated, true
	}
	if len(w.arg) != digestLength {
		c.Fail("ERR must be exactly 16 hexadecimal characters")
		return false, false
	}
	return bytes.EqualFold(c.digest(old), w.arg) != negated, true
}

const digestLength = 16

func digestOf(b []byte) []byte { return fmt.Appendf(nil, "%016x", xxh3.Hash(b)) }

// digest is digestOf, and counts the work.
func (c *Call) digest(b []byte) []byte {
	c.charge(len(b) / (scannedPerStep / 2))
	return digestOf(b)
}

// cmdDigest is DIGEST key.
func cmdDigest(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	switch {
	case !ok:
	case ent == nil:
		c.Null()
	default:
		var buf [20]byte
		c.Bulk(c.digest(value.Bytes(ent.Val, buf[:])))
	}
}

// cmdDelEX is DELEX key [IFEQ|IFNE|IFDEQ|IFDNE value].
func cmdDelEX(c *Call) {
	if len(c.Args) != 2 && len(c.Args) != 4 {
		c.WrongArity()
		return
	}
	ent, w := c.Get(c.Args[1]), condition{}
	if ent != nil && len(c.Args) == 4 {
		if ent.Val.Type().Name != "string" {
			c.Fail("ERR Key should be of string type if conditions are specified")
			return
		}
		if !w.parse(c.Args[2], c.Args[3]) {
			c.Fail("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
			return
		}
	}
	c.removeIf(ent, &w)
}

// cmdDelIfEq is DELIFEQ key value, of Valkey.
func cmdDelIfEq(c *Call) {
	c.removeIf(c.Get(c.Args[1]), &condition{ifEqual, c.Args[2]})
}

// removeIf removes a key unless it is absent or the condition does not hold, and replies with the number of
// removed keys.
func (c *Call) removeIf(ent *keyspace.Entry, w *condition) {
	holds, ok := c.holds(w, ent)
	if !ok {
		return
	}
	if holds = holds && ent != nil; holds {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", c.Args[1])
	}
	c.flag(holds)
}
