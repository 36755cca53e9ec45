package engine

import (
	"bytes"
	"math"

	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

var listCommands = commandFuncs{
	"blmove":     cmdLMove,
	"blmpop":     func(c *Call) { popMany(c, 2 /* index of numkeys */, popListKey) },
	"blpop":      func(c *Call) { popFirstList(c, leftEnd) },
	"brpop":      func(c *Call) { popFirstList(c, rightEnd) },
	"brpoplpush": cmdRPopLPush,
	"lindex":     cmdLIndex,
	"linsert":    cmdLInsert,
	"llen":       cmdLLen,
	"lmove":      cmdLMove,
	"lmpop":      func(c *Call) { popMany(c, 1 /* index of numkeys */, popListKey) },
	"lpop":       func(c *Call) { popList(c, leftEnd) },
	"lpos":       cmdLPos,
	"lpush":      func(c *Call) { pushList(c, leftEnd, true /* create */) },
	"lpushx":     func(c *Call) { pushList(c, leftEnd, false /* create */) },
	"lrange":     cmdLRange,
	"lrem":       cmdLRem,
	"lset":       cmdLSet,
	"ltrim":      cmdLTrim,
	"rpop":       func(c *Call) { popList(c, rightEnd) },
	"rpoplpush":  cmdRPopLPush,
	"rpush":      func(c *Call) { pushList(c, rightEnd, true /* create */) },
	"rpushx":     func(c *Call) { pushList(c, rightEnd, false /* create */) },
}

// listEnd is the left or right end of a list.
type listEnd bool

const (
	leftEnd  listEnd = false
	rightEnd listEnd = true
)

func (end listEnd) pushEvent() string {
	if end == rightEnd {
		return "rpush"
	}
	return "lpush"
}

func (end listEnd) popEvent() string {
	if end == rightEnd {
		return "rpop"
	}
	return "lpop"
}

func (end listEnd) push(l *value.List, element []byte) {
	if end == rightEnd {
		l.Insert(l.Len(), element)
	} else {
		l.Insert(0, element)
	}
}

// argListEnd parses argument i as LEFT or RIGHT.
func (c *Call) argListEnd(i int) (end listEnd, ok bool) {
	switch {
	case isWord(c.Args[i], "LEFT"):
		return leftEnd, true
	case isWord(c.Args[i], "RIGHT"):
		return rightEnd, true
	}
	c.Fail(msgSyntax)
	return leftEnd, false
}

// pushList implements LPUSH and RPUSH or, if create is false, LPUSHX and RPUSHX.
func pushList(c *Call, end listEnd, create bool) {
	length := 0
	push := func(l *value.List) bool {
		for _, element := range c.Args[2:] {
			end.push(l, element)
		}
		length = l.Len()
		return true
	}
	change := edit[*value.List]
	if create {
		change = editOrCreate[*value.List]
	}
	if change(c, c.Args[1], end.pushEvent(), push) {
		c.Int(int64(length))
	}
}

// popList implements LPOP and RPOP key [count].
func popList(c *Call, end listEnd) {
	count, ok := c.argPopCount(c.failWrongArity)
	if !ok {
		return
	}
	l, ok := view[*value.List](c, c.Args[1])
	switch {
	case !ok:
	case l == nil && count >= 0:
		c.NullArray()
	case l == nil:
		c.Null()
	case count == 0:
		c.Array(0)
	case count > 0:
		popElements(c, c.Args[1], end, count)
	default:
		popElement(c, c.Args[1], end)
	}
}

// takeEnd removes the element at an end and returns a copy of it.
func takeEnd(l *value.List, end listEnd) []byte {
	i := 0
	if end == rightEnd {
		i = l.Len() - 1
	}
	element := bytes.Clone(l.At(i))
	l.Delete(i, i+1)
	return element
}

// popElement removes an element from an end of an existing list and replies with it.
func popElement(c *Call, key []byte, end listEnd) {
	edit(c, key, end.popEvent(), func(l *value.List) bool {
		c.Bulk(takeEnd(l, end))
		return true
	})
}

// popElements removes up to count elements from an end of an existing list and replies with
// them.
func popElements(c *Call, key []byte, end listEnd, count int64) {
	edit(c, key, end.popEvent(), func(l *value.List) bool {
		c.requireElements(l, count)
		n := int(min(count, int64(l.Len())))
		c.Array(n)
		reply := func(element []byte) bool {
			if n > 0 {
				c.Bulk(element)
				n--
			}
			return n > 0
		}
		taken := n
		if end == rightEnd {
			l.EachBack(l.Len()-1, reply)
			l.Delete(l.Len()-taken, l.Len())
		} else {
			l.Each(0, reply)
			l.Delete(0, taken)
		}
		return true
	})
}

// popFirstList implements BLPOP and BRPOP key [key ...] timeout, without blocking. It pops an
// element from the first list that exists.
func popFirstList(c *Call, end listEnd) {
	if !c.argTimeout(len(c.Args) - 1) {
		return
	}
	for _, key := range c.Args[1 : len(c.Args)-1] {
		l, ok := view[*value.List](c, key)
		if !ok {
			return
		}
		if l != nil {
			c.Array(2)
			c.Bulk(key)
			popElement(c, key, end)
			return
		}
	}
	c.NullArray()
}

// popMany implements LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count], ZMPOP with MIN|MAX, and
// their blocking variants. numKeysAt is the index of numkeys, which is 2 if a timeout precedes it.
// popMany calls pop for each key until one is found or pop fails.
func popMany(c *Call, numKeysAt int, pop func(c *Call, key, where []byte, count int64) (found, ok bool)) {
	if numKeysAt == 2 && !c.argTimeout(1) {
		return
	}
	n, ok := value.ParseInt(c.Args[numKeysAt])
	if !ok || n <= 0 {
		c.Fail("ERR numkeys should be greater than 0")
		return
	}
	where := numKeysAt + 1 + int(min(n, int64(len(c.Args)))) // the index of LEFT, RIGHT, MIN or MAX
	if where >= len(c.Args) || !validEnd(c, c.Args[where]) {
		c.Fail(msgSyntax)
		return
	}
	count := int64(-1) // until COUNT is given
	for j := where + 1; j < len(c.Args); j += 2 {
		if count != -1 || !isWord(c.Args[j], "COUNT") || j+1 == len(c.Args) {
			c.Fail(msgSyntax)
			return
		}
		if count, ok = value.ParseInt(c.Args[j+1]); !ok || count <= 0 {
			c.Fail("ERR count should be greater than 0")
			return
		}
	}
	for _, key := range c.Args[numKeysAt+1 : where] {
		if found, ok := pop(c, key, c.Args[where], max(count, 1)); found || !ok {
			return
		}
	}
	c.NullArray()
}

// validEnd reports whether an argument is LEFT or RIGHT for a list command, or MIN or MAX for a
// sorted set command.
func validEnd(c *Call, where []byte) bool {
	if c.Spec.Group == spec.GroupList {
		return isWord(where, "LEFT") || isWord(where, "RIGHT")
	}
	return isWord(where, "MIN") || isWord(where, "MAX")
}

// popListKey is the step of LMPOP for one key.
func popListKey(c *Call, key, where []byte, count int64) (found, ok bool) {
	l, ok := view[*value.List](c, key)
	if l == nil {
		return false, ok
	}
	c.Array(2)
	c.Bulk(key)
	popElements(c, key, listEnd(isWord(where, "RIGHT")), count)
	return true, true
}

func cmdLMove(c *Call) {
	from, ok := c.argListEnd(3)
	if !ok {
		return
	}
	to, ok := c.argListEnd(4)
	if !ok {
		return
	}
	if len(c.Args) == 6 && !c.argTimeout(5) { // BLMOVE has a timeout
		return
	}
	moveElement(c, from, to)
}

func cmdRPopLPush(c *Call) {
	if len(c.Args) == 4 && !c.argTimeout(3) { // BRPOPLPUSH has a timeout
		return
	}
	moveElement(c, rightEnd, leftEnd)
}

// moveElement moves an element from the source list to the destination list, which
// may be the same.
func moveElement(c *Call, from, to listEnd) {
	src, dst := c.Args[1], c.Args[2]
	l, ok := view[*value.List](c, src)
	if !ok {
		return
	}
	if l == nil {
		c.Null()
		return
	}
	if _, ok := view[*value.List](c, dst); !ok {
		return
	}
	if bytes.Equal(src, dst) { // in one step, so that a list of one element keeps its expiry
		edit(c, src, to.pushEvent(), func(l *value.List) bool {
			element := takeEnd(l, from)
			to.push(l, element)
			c.Bulk(element)
			return true
		})
		c.Notify(ClassList, from.popEvent(), src)
		return
	}
	i := 0
	if from == rightEnd {
		i = l.Len() - 1
	}
	element := bytes.Clone(l.At(i))
	editOrCreate(c, dst, to.pushEvent(), func(l *value.List) bool {
		to.push(l, element)
		return true
	})
	edit(c, src, from.popEvent(), func(l *value.List) bool {
		takeEnd(l, from)
		return true
	})
	c.Bulk(element)
}

func cmdLLen(c *Call) {
	if l, ok := view[*value.List](c, c.Args[1]); l != nil {
		c.Int(int64(l.Len()))
	} else if ok {
		c.Int(0)
	}
}

func cmdLIndex(c *Call) {
	l, ok := view[*value.List](c, c.Args[1])
	if !ok {
		return
	}
	if l == nil {
		c.Null()
		return
	}
	i, ok := c.argIndex(l.Len())
	if !ok {
		return
	}
	if i < 0 {
		c.Null()
		return
	}
	c.Bulk(l.At(i))
}

func cmdLRange(c *Call) {
	start, stop, ok := c.argBounds(2)
	if !ok {
		return
	}
	l, ok := view[*value.List](c, c.Args[1])
	if !ok {
		return
	}
	if l == nil {
		c.Array(0)
		return
	}
	from, to := clampRange(start, stop, l.Len())
	c.Array(to - from)
	if from == to {
		return
	}
	l.Each(from, func(element []byte) bool {
		c.Bulk(element)
		from++
		return from < to && !c.TooLarge()
	})
}

func cmdLSet(c *Call) {
	l, ok := view[*value.List](c, c.Args[1])
	if !ok {
		return
	}
	if l == nil {
		c.Fail(msgNoKey)
		return
	}
	i, ok := c.argIndex(l.Len())
	if !ok {
		return
	}
	if i < 0 {
		c.Fail("ERR index out of range")
		return
	}
	edit(c, c.Args[1], "lset", func(l *value.List) bool {
		l.Set(i, c.Args[3])
		return true
	})
	c.OK()
}

// listElementsPerWork is the number of list elements that are compared per unit of Call.work.
const listElementsPerWork = 16

// chargeListSearch charges for comparing element with every element of a list. Only elements of the
// same length are read.
func (c *Call) chargeListSearch(l *value.List, element []byte) {
	c.work += l.Len() / listElementsPerWork
	c.charge(min(l.Len()*len(element), value.Weight(l)) / (4 * scannedPerStep))
}

// cmdLInsert implements LINSERT key BEFORE|AFTER pivot element.
func cmdLInsert(c *Call) {
	after := 0
	switch {
	case isWord(c.Args[2], "AFTER"):
		after = 1
	case !isWord(c.Args[2], "BEFORE"):
		c.Fail(msgSyntax)
		return
	}
	length := 0
	ok := edit(c, c.Args[1], "linsert", func(l *value.List) bool {
		c.chargeListSearch(l, c.Args[3])
		at := l.Index(c.Args[3])
		if at < 0 {
			length = -1
			return false
		}
		l.Insert(at+after, c.Args[4])
		length = l.Len()
		return true
	})
	if ok {
		c.Int(int64(length))
	}
}

func cmdLRem(c *Call) {
	count, ok := c.ArgInt(2)
	if !ok {
		return
	}
	limit := math.MaxInt
	if count != 0 && count > -math.MaxInt {
		limit = int(max(count, -count))
	}
	removed := 0
	ok = edit(c, c.Args[1], "lrem", func(l *value.List) bool {
		c.chargeListSearch(l, c.Args[3])
		removed = l.DeleteValue(c.Args[3], limit, count < 0 /* from the end */)
		c.charge(removed * 2 * elementSteps)
		return removed > 0
	})
	if ok {
		c.Int(int64(removed))
	}
}

func cmdLTrim(c *Call) {
	start, stop, ok := c.argBounds(2)
	if !ok {
		return
	}
	ok = edit(c, c.Args[1], "ltrim", func(l *value.List) bool {
		from, to := clampRange(start, stop, l.Len())
		l.Delete(to, l.Len())
		l.Delete(0, from)
		return true
	})
	if ok {
		c.OK()
	}
}

// cmdLPos implements LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len].
func cmdLPos(c *Call) {
	rank, count, maxLen := int64(1), int64(-1), int64(0)
	for i := 3; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			c.Fail(msgSyntax)
			return
		}
		n, ok := value.ParseInt(c.Args[i+1])
		switch {
		case isWord(c.Args[i], "RANK"):
			if !ok {
				c.Fail(msgNotInteger)
				return
			}
			if n == 0 {
				c.Fail("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
				return
			}
			rank = n
			if n == math.MinInt64 { // -n overflows in Redis too
				rank = -1
			}
		case isWord(c.Args[i], "COUNT"):
			if !ok || n < 0 {
				c.Fail("ERR COUNT can't be negative")
				return
			}
			count = n
		case isWord(c.Args[i], "MAXLEN"):
			if !ok || n < 0 {
				c.Fail("ERR MAXLEN can't be negative")
				return
			}
			maxLen = n
		default:
			c.Fail(msgSyntax)
			return
		}
	}
	l, ok := view[*value.List](c, c.Args[1])
	if !ok {
		return
	}
	replyPositions(c, l, rank, count, maxLen)
}

// replyPositions replies with the positions of an element in l, which may be nil. It starts at the
// match with the given rank and compares at most maxLen elements, where 0 means no limit. count is
// 0 for all matches, and -1 if COUNT was not given.
func replyPositions(c *Call, l *value.List, rank, count, maxLen int64) {
	var found []int64
	if l != nil {
		c.chargeListSearch(l, c.Args[2])
		at, step := 0, 1
		skip, seen := rank-1, int64(0)
		walk := func(element []byte) bool {
			if bytes.Equal(element, c.Args[2]) {
				if skip > 0 {
					skip--
				} else {
					found = append(found, int64(at))
				}
			}
			at += step
			seen++
			mayCompareMore := maxLen == 0 || seen < maxLen
			wantsMore := count == 0 || int64(len(found)) < max(count, 1)
			return mayCompareMore && wantsMore
		}
		if rank > 0 {
			l.Each(0, walk)
		} else {
			at, step = l.Len()-1, -1
			skip = -rank - 1
			l.EachBack(at, walk)
		}
	}
	switch {
	case count >= 0:
		c.Array(len(found))
		for _, i := range found {
			c.Int(i)
		}
	case len(found) > 0:
		c.Int(found[0])
	default:
		c.Null()
	}
}
