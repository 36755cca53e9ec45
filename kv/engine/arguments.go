package engine

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine/value"
)

// argNonNegative parses argument i as a count that must not be negative.
func (c *Call) argNonNegative(i int) (int64, bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok || n < 0 {
		c.Fail(msgNotPositive)
		return 0, false
	}
	return n, true
}

// maxWork is the most elements, or kilobytes of strings, that one command may process. Every node
// is blocked meanwhile, for about half a second per million.
const maxWork = 10_000_000

// requireWork accounts for n units of work before they are done. If n exceeds maxWork, it replies
// with an error and returns false. It is for commands whose work is bounded by neither their
// arguments nor their reply. Like require, it must precede the command's first change.
//
// Here and below, require(0, 0) adds no cost of its own. It counts the work in c.work towards the
// budget, and aborts the command if the budget is exceeded.
func (c *Call) requireWork(n int) bool {
	if n < 0 || n > maxWork {
		c.failTooMuchWork()
		return false
	}
	c.work += n
	c.require(0, 0)
	return true
}

// failTooMuchWork replies that the command would take too long.
func (c *Call) failTooMuchWork() {
	c.Fail("ERR '" + c.Spec.Name + "' would hold up all other commands for seconds: do less at once")
}

// requireSetWork is requireWork for a union, difference or intersection. Absent sets are nil. A
// union visits all members. A difference looks up each member of the first set in the other sets,
// and an intersection does the same for the smallest set.
func (c *Call) requireSetWork(sets []value.Value) bool {
	sizes, weights := make([]int, len(sets)), make([]int, len(sets))
	for i, set := range sets {
		if set != nil {
			sizes[i], weights[i] = set.Elements(), value.Weight(set)
		}
	}
	n, scanned := 0, 0                // the elements to visit, and their approximate size in bytes
	switch name := c.Spec.Name[1:]; { // without the leading s or z
	case strings.HasPrefix(name, "union"):
		for i := range sets {
			n, scanned = n+sizes[i], scanned+weights[i]
		}
	case strings.HasPrefix(name, "diff"):
		n, scanned = sizes[0]*len(sets), weights[0]*len(sets)
	default:
		smallest := slices.Index(sizes, slices.Min(sizes))
		n, scanned = sizes[smallest]*len(sets), weights[smallest]*len(sets)
	}
	if !c.requireWork(n) {
		return false
	}
	c.require(scanned/(2*scannedPerStep), 0)
	return true
}

// kilobytes returns the units of work for reading or writing n bytes.
func kilobytes(n int) int { return n >> 10 }

// argIndex parses argument 2 as an index into n elements. A negative index counts from the end. The
// result is -1 if the index is out of range.
func (c *Call) argIndex(n int) (i int, ok bool) {
	at, ok := c.ArgInt(2)
	if at < 0 {
		at += int64(n)
	}
	if at < 0 || at >= int64(n) {
		return -1, ok
	}
	return int(at), ok
}

// argPopCount parses the optional count of LPOP, RPOP or SPOP. It returns -1 if there is no count.
// If there are too many arguments, it calls failExtra to reply.
func (c *Call) argPopCount(failExtra func()) (int64, bool) {
	switch len(c.Args) {
	case 2:
		return -1, true
	case 3:
		return c.argNonNegative(2)
	}
	failExtra()
	return 0, false
}

// argBounds parses arguments i and i+1 as the first and the last position of a range.
func (c *Call) argBounds(i int) (start, stop int64, ok bool) {
	if start, ok = c.ArgInt(i); ok {
		stop, ok = c.ArgInt(i + 1)
	}
	return start, stop, ok
}

// argRandomCount parses "count [word]" from argument 2 on, for HRANDFIELD and similar commands.
// word is WITHVALUES or WITHSCORES, and with reports whether it was given. The count may be
// negative.
func (c *Call) argRandomCount(word string) (n int64, with, ok bool) {
	n, ok = c.ArgInt(2)
	switch {
	case !ok:
	case n == math.MinInt64:
		c.Fail("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
	case len(c.Args) > 4 || (len(c.Args) == 4 && !isWord(c.Args[3], word)):
		c.Fail(msgSyntax)
	case len(c.Args) == 4 && (n > math.MaxInt64/2 || n < -(math.MaxInt64/2)):
		c.Fail("ERR value is out of range")
	default:
		return n, len(c.Args) == 4, true
	}
	return 0, false, false
}

// argTimeout validates the timeout of a blocking command in argument i. The engine itself never
// waits.
func (c *Call) argTimeout(i int) bool {
	_, errText := ParseTimeout(c.Args[i])
	if errText != "" {
		c.Fail(errText)
	}
	return errText == ""
}

// maxTimeout caps the timeout of a blocking command.
const maxTimeout = 100 * 365 * 24 * time.Hour

// ParseTimeout parses the timeout of a blocking command, in seconds. It rounds up to
// milliseconds, as Redis does; 0 means no limit. errText is the error reply, or "".
func ParseTimeout(arg []byte) (limit time.Duration, errText string) {
	seconds, inRange, ok := strtod(arg)
	switch {
	case !ok || !inRange || math.IsNaN(seconds):
		return 0, "ERR timeout is not a float or out of range"
	case seconds < 0:
		return 0, "ERR timeout is negative"
	case seconds > math.MaxInt64/1000:
		return 0, "ERR timeout is out of range"
	}
	return time.Duration(math.Ceil(min(seconds, maxTimeout.Seconds())*1000)) * time.Millisecond, ""
}

// parseMilliseconds parses the BLOCK option of XREAD and XREADGROUP; 0 means no limit.
// errText is the error reply, or "".
func parseMilliseconds(arg []byte) (limit time.Duration, errText string) {
	n, ok := value.ParseInt(arg)
	switch {
	case !ok:
		return 0, "ERR timeout is not an integer or out of range"
	case n < 0:
		return 0, "ERR timeout is negative"
	}
	return time.Duration(min(n, maxTimeout.Milliseconds())) * time.Millisecond, ""
}

// clampRange converts an inclusive range over n elements to the half-open range [from, to).
// Negative positions count from the end. from equals to if the range is empty.
func clampRange(start, stop int64, n int) (from, to int) {
	length := int64(n)
	if start < 0 {
		start = max(start+length, 0)
	}
	if stop < 0 {
		stop += length
	}
	stop = min(stop, length-1)
	if start > stop {
		return 0, 0
	}
	return int(start), int(stop) + 1
}

// replyBool replies with 1 or 0.
func (c *Call) replyBool(v bool) {
	if v {
		c.Int(1)
	} else {
		c.Int(0)
	}
}

// scanElements implements HSCAN, SSCAN and ZSCAN key cursor [MATCH pattern] [COUNT n]. The cursor
// is a position in the order of the names' hashes, so it is valid on every node.
//
// step must call emit for each element from the cursor on. If the name matches the pattern, emit
// replies with it and then calls add, if not nil, to reply with the element's value or score.
func scanElements[V value.Value](c *Call, step func(v V, cursor uint64, count int, emit func(name []byte, add func())) (next uint64)) {
	cursor, ok := c.ArgCursor(2)
	if !ok {
		return
	}
	ent, v, ok := lookup[V](c, c.Args[1])
	if !ok {
		return
	}
	next, n, start := uint64(0), 0, len(c.Out)
	if ent != nil { // Redis does not check the options of an absent key
		o, ok := c.parseScan(3 /* first option */, false /* withType */)
		if !ok {
			return
		}
		next = step(v, cursor, o.Count, func(name []byte, add func()) {
			c.charge(4)
			if o.Match != nil && !c.matchPattern(o.Match, name) {
				return
			}
			c.Bulk(name)
			n++
			if add != nil && !o.NoValues {
				add()
				n++
			}
		})
	}
	// The headers were unknown until now, and must precede the elements.
	elements := bytes.Clone(c.Out[start:])
	c.Out = c.Out[:start]
	c.Array(2)
	c.BulkString(strconv.FormatUint(next, 10))
	c.Array(n)
	c.Out = append(c.Out, elements...)
}

// sampleDistinct returns k distinct random elements out of n. If k is n, it returns all elements in
// order. all lists the elements, pickOne picks a random element, and id returns a key that
// identifies an element.
func sampleDistinct[T any, K int | string](c *Call, n, k int, all func() []T, pickOne func() T, id func(T) K) []T {
	if k > n/3 { // random picks would often repeat, so shuffle the first k elements of the complete list
		list := all()
		if k == n {
			return list[:k]
		}
		for i := range k {
			j := i + int(c.Random()%uint64(n-i))
			list[i], list[j] = list[j], list[i]
		}
		return list[:k]
	}
	list, seen := make([]T, 0, k), make(map[K]bool, k)
	for len(list) < k {
		if element := pickOne(); !seen[id(element)] {
			seen[id(element)] = true
			list = append(list, element)
		}
	}
	return list
}

// maxRepeatedReply limits, in bytes, a reply whose random elements may repeat. Redis has no such
// limit, and runs out of memory with a large count.
const maxRepeatedReply = 64 << 20

// replyRepeated calls add n times. Each call must append an element to the reply that begins at
// offset start. A reply that exceeds maxRepeatedReply is replaced by an error.
func (c *Call) replyRepeated(start int, n int64, add func()) {
	for range n {
		c.work++
		c.require(0, 0)
		add()
		if c.TooLarge() { // Out does not grow any more
			return
		}
		if len(c.Out)-start > maxRepeatedReply {
			c.Out = c.Out[:start]
			c.Fail("ERR value is out of range")
			return
		}
	}
}

// storeResult stores the result of an operation in key, replacing any value, and replies with its
// length. An empty result removes the key.
func storeResult(c *Call, key []byte, result value.Value, event string) {
	n := result.Elements()
	if n > 0 {
		c.SetKey(key, result, false /* keepTTL */)
		c.Notify(classOf(result), event, key)
	} else if ent := c.Get(key); ent != nil {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", key)
	}
	c.Int(int64(n))
}
