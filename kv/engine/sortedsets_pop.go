package engine

import (
	"pingd/kv/engine/value"
)

// zsetEnd is the end of a sorted set with the lowest or the highest scores.
type zsetEnd bool

const (
	lowest  zsetEnd = false
	highest zsetEnd = true
)

func (end zsetEnd) event() string {
	if end == highest {
		return "zpopmax"
	}
	return "zpopmin"
}

// pop removes count members from this end of z and calls reply with each.
func (end zsetEnd) pop(z *value.SortedSet, count int, reply func(name []byte, score float64)) {
	left := count
	step := func(name []byte, score float64) bool {
		reply(name, score)
		left--
		return left > 0
	}
	if end == highest {
		z.EachBack(z.Len()-1, step)
		z.DeleteRange(z.Len()-count, z.Len())
	} else {
		z.Each(0, step)
		z.DeleteRange(0, count)
	}
}

// requireRemoval charges for popping up to count members of a sorted set. It must precede the
// command's first change.
func (c *Call) requireRemoval(z *value.SortedSet, count int64) {
	c.requireElements(z, count)
	c.charge(elementSteps * int(min(count, int64(z.Len()))))
}

// popScored implements ZPOPMIN and ZPOPMAX key [count].
func popScored(c *Call, end zsetEnd) {
	if len(c.Args) > 3 {
		c.Fail(msgSyntax)
		return
	}
	count := int64(1)
	if len(c.Args) == 3 {
		var ok bool
		if count, ok = c.argNonNegative(2); !ok {
			return
		}
	}
	z, ok := view[*value.SortedSet](c, c.Args[1])
	switch {
	case !ok:
	case z == nil || count == 0:
		c.Array(0)
	default:
		c.requireRemoval(z, count)
		edit(c, c.Args[1], end.event(), func(z *value.SortedSet) bool {
			n := int(min(count, int64(z.Len())))
			if len(c.Args) == 2 { // one flat pair, also in RESP3
				c.Array(2)
				end.pop(z, 1, func(name []byte, score float64) {
					c.Bulk(name)
					c.Double(score)
				})
				return true
			}
			end.pop(z, n, beginMembers(c, n, true /* scores */).add)
			return true
		})
	}
}

// popFirstSorted implements BZPOPMIN and BZPOPMAX key [key ...] timeout, without blocking. It pops
// a member from the first sorted set that exists.
func popFirstSorted(c *Call, end zsetEnd) {
	if !c.argTimeout(len(c.Args) - 1) {
		return
	}
	for _, key := range c.Args[1 : len(c.Args)-1] {
		z, ok := view[*value.SortedSet](c, key)
		if !ok {
			return
		}
		if z != nil {
			edit(c, key, end.event(), func(z *value.SortedSet) bool {
				c.Array(3)
				c.Bulk(key)
				end.pop(z, 1, func(name []byte, score float64) {
					c.Bulk(name)
					c.Double(score)
				})
				return true
			})
			return
		}
	}
	c.NullArray()
}

// popScoredKey is the step of ZMPOP for one key. where is the argument MIN or MAX. If the key
// exists, popScoredKey replies with up to count members and found is true.
func popScoredKey(c *Call, key, where []byte, count int64) (found, ok bool) {
	z, ok := view[*value.SortedSet](c, key)
	if z == nil {
		return false, ok
	}
	c.requireRemoval(z, count)
	end := zsetEnd(isWord(where, "MAX"))
	edit(c, key, end.event(), func(z *value.SortedSet) bool {
		n := int(min(count, int64(z.Len())))
		c.Array(2)
		c.Bulk(key)
		c.Array(n)
		end.pop(z, n, func(name []byte, score float64) {
			c.Array(2)
			c.Bulk(name)
			c.Double(score)
		})
		return true
	})
	return true, true
}
