package engine

import (
	"bytes"
	"fmt"

	"github.com/zeebo/xxh3"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// stringCondition is the option IFEQ, IFNE, IFDEQ or IFDNE. It compares a string value, or its
// digest, with an argument.
type stringCondition struct {
	comparison comparison
	arg        []byte
}

// comparison is the kind of a stringCondition.
type comparison uint8

const (
	noComparison comparison = iota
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
	return noComparison
}

// parse sets the condition from an option and its argument. It returns false if word is not a
// comparison, or conflicts with an earlier comparison.
func (cond *stringCondition) parse(word, arg []byte) bool {
	kind := comparisonOf(word)
	if kind == noComparison || (cond.comparison != noComparison && cond.comparison != kind) {
		return false
	}
	cond.comparison, cond.arg = kind, arg
	return true
}

// checkCondition reports whether the condition holds for an entry, which is nil for an absent key.
// If ok is false, it has replied with an error.
func (c *Call) checkCondition(cond *stringCondition, ent *keyspace.Entry) (holds, ok bool) {
	negated := cond.comparison == ifNotEqual || cond.comparison == ifDigestNotEqual
	switch {
	case cond.comparison == noComparison:
		return true, true
	case ent == nil:
		return negated, true
	}
	if ent.Val.Type().Name != "string" {
		c.Fail(msgWrongType)
		return false, false
	}
	var buf [maxIntDigits]byte
	old := value.Bytes(ent.Val, buf[:])
	if cond.comparison == ifEqual || cond.comparison == ifNotEqual {
		return bytes.Equal(old, cond.arg) != negated, true
	}
	if len(cond.arg) != digestLength {
		c.Fail("ERR must be exactly 16 hexadecimal characters")
		return false, false
	}
	return bytes.EqualFold(c.digest(old), cond.arg) != negated, true
}

// digestLength is the number of hexadecimal digits in the reply of DIGEST.
const digestLength = 16

func digestOf(b []byte) []byte { return fmt.Appendf(nil, "%016x", xxh3.Hash(b)) }

// digest is like digestOf, but also charges for the work.
func (c *Call) digest(b []byte) []byte {
	c.charge(len(b) / (scannedPerStep / 2))
	return digestOf(b)
}

// cmdDigest implements DIGEST key.
func cmdDigest(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	switch {
	case !ok:
	case ent == nil:
		c.Null()
	default:
		var buf [maxIntDigits]byte
		c.Bulk(c.digest(value.Bytes(ent.Val, buf[:])))
	}
}

// cmdDelEX implements DELEX key [IFEQ|IFNE|IFDEQ|IFDNE value].
func cmdDelEX(c *Call) {
	if len(c.Args) != 2 && len(c.Args) != 4 {
		c.failWrongArity()
		return
	}
	ent, cond := c.Get(c.Args[1]), stringCondition{}
	if ent != nil && len(c.Args) == 4 {
		if ent.Val.Type().Name != "string" {
			c.Fail("ERR Key should be of string type if conditions are specified")
			return
		}
		if !cond.parse(c.Args[2], c.Args[3]) {
			c.Fail("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
			return
		}
	}
	c.removeIf(ent, &cond)
}

// cmdDelIfEq implements Valkey's DELIFEQ key value.
func cmdDelIfEq(c *Call) {
	c.removeIf(c.Get(c.Args[1]), &stringCondition{comparison: ifEqual, arg: c.Args[2]})
}

// removeIf removes a key if it exists and the condition holds. It replies with the number of
// removed keys.
func (c *Call) removeIf(ent *keyspace.Entry, cond *stringCondition) {
	holds, ok := c.checkCondition(cond, ent)
	if !ok {
		return
	}
	holds = holds && ent != nil
	if holds {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", c.Args[1])
	}
	c.replyBool(holds)
}
