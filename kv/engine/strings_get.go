package engine

import (
	"slices"

	"pingd/kv/engine/value"
)

func cmdGet(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	switch {
	case !ok:
	case ent == nil:
		c.Null()
	default:
		c.replyString(ent.Val)
	}
}

// cmdGetEX implements GETEX key [EX|PX|EXAT|PXAT time|PERSIST].
func cmdGetEX(c *Call) {
	const firstOption = 2
	o, ok := parseSet(c, firstOption, syntaxGetEX)
	if !ok {
		return
	}
	key := c.Args[1]
	ent, ok := c.GetString(key)
	if !ok {
		return
	}
	if ent == nil {
		c.Null()
		return
	}
	at, ok := expireAt(c, o) // 0 if no option sets an expiry time
	if !ok {
		return
	}
	c.replyString(ent.Val)
	switch {
	case at != 0 && c.hasPassed(at):
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", key)
	case at != 0:
		c.Touch(ent)
		c.SetExpire(ent, at)
		c.Notify(ClassGeneric, "expire", key)
	case o.persist && ent.ExpireAt != 0:
		c.Touch(ent)
		c.SetExpire(ent, 0)
		c.Notify(ClassGeneric, "persist", key)
	}
}

func cmdGetDel(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	switch {
	case !ok:
	case ent == nil:
		c.Null()
	default:
		c.replyString(ent.Val)
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", c.Args[1])
	}
}

func cmdMGet(c *Call) {
	c.Array(len(c.Args) - 1)
	for _, key := range c.Args[1:] {
		ent := c.Get(key)
		if ent == nil || ent.Val.Type().Name != "string" {
			c.Null()
			continue
		}
		c.replyString(ent.Val)
	}
}

func cmdStrLen(c *Call) {
	ent, ok := c.GetString(c.Args[1])
	switch {
	case !ok:
	case ent == nil:
		c.Int(0)
	default:
		c.Int(int64(value.Len(ent.Val)))
	}
}

// cmdGetRange implements GETRANGE and SUBSTR key start end. Negative positions count from the end.
func cmdGetRange(c *Call) {
	start, end, ok := c.argBounds(2)
	if !ok {
		return
	}
	ent, ok := c.GetString(c.Args[1])
	if !ok {
		return
	}
	if ent == nil || (start < 0 && end < 0 && start > end) {
		c.Bulk(nil)
		return
	}
	var buf [maxIntDigits]byte
	b := value.Bytes(ent.Val, buf[:])
	n := int64(len(b))
	if start < 0 {
		start = max(start+n, 0)
	}
	if end < 0 {
		end = max(end+n, 0)
	}
	end = min(end, n-1)
	if start > end || n == 0 {
		c.Bulk(nil)
		return
	}
	c.Bulk(b[start : end+1])
}

// lcsMax is the largest table that LCS may build, in cells of 4 bytes.
const lcsMax = 64 << 20

// lcsCellsPerWork is the number of cells that count as one unit of work in the command's budget.
const lcsCellsPerWork = 64

// lcsOptions are the options of LCS.
type lcsOptions struct {
	length, runs, runLength bool  // LEN, IDX, WITHMATCHLEN
	minRunLength            int64 // MINMATCHLEN
}

func (c *Call) parseLCSOptions(from int) (o lcsOptions, ok bool) {
	for i := from; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case isWord(arg, "LEN"):
			o.length = true
		case isWord(arg, "IDX"):
			o.runs = true
		case isWord(arg, "WITHMATCHLEN"):
			o.runLength = true
		case isWord(arg, "MINMATCHLEN") && i+1 < len(c.Args):
			i++
			if o.minRunLength, ok = c.ArgInt(i); !ok {
				return o, false
			}
		default:
			c.Fail(msgSyntax)
			return o, false
		}
	}
	if o.length && o.runs {
		c.Fail("ERR If you want both the length and indexes, please just use IDX.")
		return o, false
	}
	return o, true
}

// cmdLCS implements LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]. It replies with
// the longest common subsequence, its length, or the positions of its runs.
func cmdLCS(c *Call) {
	var bufs [2][maxIntDigits]byte
	var strs [2][]byte
	for i := range strs {
		if ent := c.Get(c.Args[1+i]); ent != nil {
			if ent.Val.Type().Name != "string" {
				c.Fail("ERR The specified keys must contain string values")
				return
			}
			strs[i] = value.Bytes(ent.Val, bufs[i][:])
		}
	}
	o, ok := c.parseLCSOptions(3)
	if !ok {
		return
	}
	if int64(len(strs[0])+1)*int64(len(strs[1])+1) > lcsMax {
		c.Fail("ERR String too long for LCS")
		return
	}
	c.work += len(strs[0]) * len(strs[1]) / lcsCellsPerWork
	steps := len(strs[0]) + len(strs[1])
	tableBytes := 4 * (len(strs[0]) + 1) * (len(strs[1]) + 1)
	c.require(steps, tableBytes)
	common, runs := value.LCS(strs[0], strs[1])
	switch {
	case o.runs:
		c.replyRuns(runs, len(common), o)
	case o.length:
		c.Int(int64(len(common)))
	default:
		c.Bulk(common)
	}
}

// replyRuns writes the reply to LCS IDX. total is the length of the subsequence.
func (c *Call) replyRuns(runs []value.Match, total int, o lcsOptions) {
	runs = slices.DeleteFunc(runs, func(r value.Match) bool { return int64(r.Len) < o.minRunLength })
	c.Map(2)
	c.BulkString("matches")
	c.Array(len(runs))
	for _, r := range runs {
		if o.runLength {
			c.Array(3)
		} else {
			c.Array(2)
		}
		for _, start := range []int{r.A, r.B} {
			c.Array(2)
			c.Int(int64(start))
			c.Int(int64(start + r.Len - 1))
		}
		if o.runLength {
			c.Int(int64(r.Len))
		}
	}
	c.BulkString("len")
	c.Int(int64(total))
}
