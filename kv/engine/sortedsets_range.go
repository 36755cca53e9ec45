package engine

import (
	"bytes"
	"math"

	"pingd/kv/engine/value"
)

// sortedSetRangeCommands first convert their bounds to a range of ranks, in which rank 0 is the
// member with the lowest score. The last argument of rangeCommand is the index of the source key.
var sortedSetRangeCommands = commandFuncs{
	"zcount":           func(c *Call) { countRange(c, byScore) },
	"zlexcount":        func(c *Call) { countRange(c, byLex) },
	"zrange":           func(c *Call) { rangeCommand(c, rangeArgs{by: byRank, acceptsBy: true}, 1) },
	"zrangebylex":      func(c *Call) { rangeCommand(c, rangeArgs{by: byLex}, 1) },
	"zrangebyscore":    func(c *Call) { rangeCommand(c, rangeArgs{by: byScore}, 1) },
	"zrangestore":      func(c *Call) { rangeCommand(c, rangeArgs{by: byRank, acceptsBy: true, store: true}, 2) },
	"zremrangebylex":   func(c *Call) { removeRange(c, byLex, "zremrangebylex") },
	"zremrangebyrank":  func(c *Call) { removeRange(c, byRank, "zremrangebyrank") },
	"zremrangebyscore": func(c *Call) { removeRange(c, byScore, "zremrangebyscore") },
	"zrevrange":        func(c *Call) { rangeCommand(c, rangeArgs{by: byRank, reverse: true}, 1) },
	"zrevrangebylex":   func(c *Call) { rangeCommand(c, rangeArgs{by: byLex, reverse: true}, 1) },
	"zrevrangebyscore": func(c *Call) { rangeCommand(c, rangeArgs{by: byScore, reverse: true}, 1) },
}

// These are the error replies for invalid bounds.
const (
	msgScoreRange = "ERR min or max is not a float"
	msgLexRange   = "ERR min or max not valid string range item"
)

// rangeKind says whether the bounds of a range are ranks, scores or member names.
type rangeKind uint8

const (
	byRank rangeKind = iota
	byScore
	byLex
)

// rankRangeFunc resolves parsed bounds to the ranks [from, to) in a sorted set.
type rankRangeFunc func(z *value.SortedSet) (from, to int)

// parseBounds parses the bounds of a range.
func parseBounds(c *Call, by rangeKind, low, high []byte) (rankRangeFunc, bool) {
	switch by {
	case byScore:
		return scoreBounds(c, low, high)
	case byLex:
		return lexBounds(c, low, high)
	}
	start, ok := value.ParseInt(low)
	stop, ok2 := value.ParseInt(high)
	if !ok || !ok2 {
		c.Fail(msgNotInteger)
		return nil, false
	}
	return func(z *value.SortedSet) (from, to int) { return clampRange(start, stop, z.Len()) }, true
}

// scoreBound is a bound such as 1.5, (1.5 or +inf.
type scoreBound struct {
	score     float64
	exclusive bool
}

func parseScoreBound(b []byte) (s scoreBound, ok bool) {
	if len(b) > 0 && b[0] == '(' {
		s.exclusive, b = true, b[1:]
	}
	if len(b) == 0 { // C's strtod parses the empty string as 0
		return s, true
	}
	s.score, _, ok = strtod(b)
	return s, ok && !math.IsNaN(s.score)
}

func scoreBounds(c *Call, low, high []byte) (rankRangeFunc, bool) {
	lower, ok := parseScoreBound(low)
	upper, ok2 := parseScoreBound(high)
	if !ok || !ok2 {
		c.Fail(msgScoreRange)
		return nil, false
	}
	return func(z *value.SortedSet) (from, to int) {
		// Search returns the rank of the first member for which its function is true.
		from = z.Search(func(_ []byte, score float64) bool {
			return score > lower.score || (score == lower.score && !lower.exclusive)
		})
		to = z.Search(func(_ []byte, score float64) bool {
			return score > upper.score || (score == upper.score && upper.exclusive)
		})
		return from, max(from, to)
	}, true
}

// lexBound is a bound such as [name, (name, - or +.
type lexBound struct {
	name      []byte
	exclusive bool
	infinite  int // -1 before all names, 1 after them
}

func parseLexBound(b []byte) (l lexBound, ok bool) {
	switch {
	case string(b) == "-":
		return lexBound{infinite: -1}, true
	case string(b) == "+":
		return lexBound{infinite: 1}, true
	case len(b) > 0 && (b[0] == '(' || b[0] == '['):
		return lexBound{name: b[1:], exclusive: b[0] == '('}, true
	}
	return l, false
}

// compare compares a name with the bound.
func (l *lexBound) compare(name []byte) int {
	if l.infinite != 0 {
		return -l.infinite
	}
	return bytes.Compare(name, l.name)
}

func lexBounds(c *Call, low, high []byte) (rankRangeFunc, bool) {
	lower, ok := parseLexBound(low)
	upper, ok2 := parseLexBound(high)
	if !ok || !ok2 {
		c.Fail(msgLexRange)
		return nil, false
	}
	return func(z *value.SortedSet) (from, to int) {
		from = z.Search(func(name []byte, _ float64) bool {
			n := lower.compare(name)
			return n > 0 || (n == 0 && !lower.exclusive)
		})
		to = z.Search(func(name []byte, _ float64) bool {
			n := upper.compare(name)
			return n > 0 || (n == 0 && upper.exclusive)
		})
		return from, max(from, to)
	}, true
}

// countRange implements ZCOUNT and ZLEXCOUNT.
func countRange(c *Call, by rangeKind) {
	resolve, ok := parseBounds(c, by, c.Args[2], c.Args[3])
	if !ok {
		return
	}
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	n := 0
	if z != nil {
		from, to := resolve(z)
		n = to - from
	}
	c.Int(int64(n))
}

// removeRange implements ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
func removeRange(c *Call, by rangeKind, event string) {
	resolve, ok := parseBounds(c, by, c.Args[2], c.Args[3])
	if !ok {
		return
	}
	removed := 0
	ok = edit(c, c.Args[1], event, func(z *value.SortedSet) bool {
		from, to := resolve(z)
		removed = to - from
		before := value.Weight(z)
		z.DeleteRange(from, to)
		c.charge(removed*elementSteps + (before-value.Weight(z))/scannedPerStep)
		return removed > 0
	})
	if ok {
		c.Int(int64(removed))
	}
}

// rangeArgs are the arguments of ZRANGE and similar commands.
type rangeArgs struct {
	by        rangeKind
	reverse   bool // from the highest to the lowest
	acceptsBy bool // the options BYSCORE, BYLEX and REV are allowed
	store     bool // ZRANGESTORE

	scores        bool  // WITHSCORES
	limited       bool  // LIMIT was given
	offset, count int64 // the arguments of LIMIT
}

// parse parses the options from argument i on.
func (r *rangeArgs) parse(c *Call, i int) bool {
	for ; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !r.store && isWord(arg, "WITHSCORES"):
			r.scores = true
		case isWord(arg, "LIMIT") && i+2 < len(c.Args):
			var ok, ok2 bool
			if r.offset, ok = c.ArgInt(i + 1); !ok {
				return false
			}
			if r.count, ok2 = c.ArgInt(i + 2); !ok2 {
				return false
			}
			r.limited = true
			i += 2
		case r.acceptsBy && !r.reverse && isWord(arg, "REV"):
			r.reverse = true
		case r.acceptsBy && r.by == byRank && isWord(arg, "BYLEX"):
			r.by = byLex
		case r.acceptsBy && r.by == byRank && isWord(arg, "BYSCORE"):
			r.by = byScore
		default:
			c.Fail(msgSyntax)
			return false
		}
	}
	switch {
	case r.limited && r.by == byRank:
		c.Fail("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case r.scores && r.by == byLex:
		c.Fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	default:
		return true
	}
	return false
}

// ranks applies LIMIT to the range, and returns its first rank and its number of members. For a
// reversed range, the rank counts from the highest score.
func (r *rangeArgs) ranks(z *value.SortedSet, resolve rankRangeFunc) (from, n int) {
	from, to := resolve(z)
	if r.reverse && r.by != byRank {
		from, to = z.Len()-to, z.Len()-from
	}
	n = to - from
	if r.limited {
		if r.offset < 0 || r.offset >= int64(n) {
			return 0, 0
		}
		from += int(r.offset)
		n -= int(r.offset)
		if r.count >= 0 {
			n = int(min(int64(n), r.count))
		}
	}
	return from, n
}

// each calls fn with n members, starting at the rank from.
func (r *rangeArgs) each(z *value.SortedSet, from, n int, fn func(name []byte, score float64)) {
	if n == 0 {
		return
	}
	step := func(name []byte, score float64) bool {
		fn(name, score)
		n--
		return n > 0
	}
	if r.reverse {
		z.EachBack(z.Len()-1-from, step)
	} else {
		z.Each(from, step)
	}
}

// rangeCommand implements ZRANGE and similar commands. keyIndex is the index of the source key. The
// bounds are the next two arguments.
func rangeCommand(c *Call, r rangeArgs, keyIndex int) {
	if !r.parse(c, keyIndex+3) {
		return
	}
	low, high := c.Args[keyIndex+1], c.Args[keyIndex+2]
	if r.reverse && r.by != byRank {
		low, high = high, low
	}
	resolve, ok := parseBounds(c, r.by, low, high)
	if !ok {
		return
	}
	z, ok := view[*value.SortedSet](c, c.Args[keyIndex])
	if !ok {
		return
	}
	from, n := 0, 0
	if z != nil {
		from, n = r.ranks(z, resolve)
	}
	if r.store {
		result := value.NewSortedSet()
		r.each(z, from, n, func(name []byte, score float64) { c.setScore(result, name, score) })
		storeResult(c, c.Args[1], result, "zrangestore")
		return
	}
	members := beginMembers(c, n, r.scores)
	r.each(z, from, n, members.add)
}
