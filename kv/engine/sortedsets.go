package engine

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// sortedSetCommands holds the basic commands for sorted sets. They reach a value through three
// helpers in edit.go: view reads it and returns nil for an absent key, edit changes it if the
// key exists, and editOrCreate also creates the key. If the key has another type, each helper
// replies with an error and reports false.
var sortedSetCommands = commandFuncs{
	"bzmpop":      func(c *Call) { popMany(c, 2 /* index of numkeys */, popScoredKey) },
	"bzpopmax":    func(c *Call) { popFirstSorted(c, highest) },
	"bzpopmin":    func(c *Call) { popFirstSorted(c, lowest) },
	"zadd":        cmdZAdd,
	"zcard":       cmdZCard,
	"zincrby":     cmdZIncrBy,
	"zmpop":       func(c *Call) { popMany(c, 1 /* index of numkeys */, popScoredKey) },
	"zmscore":     cmdZMScore,
	"zpopmax":     func(c *Call) { popScored(c, highest) },
	"zpopmin":     func(c *Call) { popScored(c, lowest) },
	"zrandmember": cmdZRandMember,
	"zrank":       func(c *Call) { replyRank(c, false /* reverse */) },
	"zrem":        cmdZRem,
	"zrevrank":    func(c *Call) { replyRank(c, true /* reverse */) },
	"zscan":       cmdZScan,
	"zscore":      cmdZScore,
}

const msgScoreNaN = "ERR resulting score is not a number (NaN)"

// zaddOptions are the options of ZADD.
type zaddOptions struct {
	onlyAbsent, onlyPresent bool // NX, XX
	greater, less           bool // GT, LT
	countChanged, incr      bool // CH, INCR
}

// cmdZAdd implements ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...].
func cmdZAdd(c *Call) {
	var o zaddOptions
	i := 2
options:
	for ; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case isWord(arg, "NX"):
			o.onlyAbsent = true
		case isWord(arg, "XX"):
			o.onlyPresent = true
		case isWord(arg, "GT"):
			o.greater = true
		case isWord(arg, "LT"):
			o.less = true
		case isWord(arg, "CH"):
			o.countChanged = true
		case isWord(arg, "INCR"):
			o.incr = true
		default:
			break options
		}
	}
	pairs := c.Args[i:]
	switch {
	case len(pairs) == 0 || len(pairs)%2 != 0:
		c.Fail(msgSyntax)
	case o.onlyAbsent && o.onlyPresent:
		c.Fail("ERR XX and NX options at the same time are not compatible")
	case (o.greater && o.less) || (o.onlyAbsent && (o.greater || o.less)):
		c.Fail("ERR GT, LT, and/or NX options at the same time are not compatible")
	case o.incr && len(pairs) > 2:
		c.Fail("ERR INCR option supports a single increment-element pair")
	default:
		addScored(c, pairs, o)
	}
}

// addScored implements ZADD, ZINCRBY and GEOADD once their options are parsed. pairs has scores and
// members, alternating.
func addScored(c *Call, pairs [][]byte, o zaddOptions) {
	scores := make([]float64, len(pairs)/2)
	for i := range scores {
		var ok bool
		if scores[i], ok = parseScore(pairs[2*i]); !ok {
			c.Fail(msgNotFloat)
			return
		}
	}
	added, updated := 0, 0
	result := 0.0    // the new score, for INCR
	skipped := false // a condition was not met
	failed := false  // INCR produced NaN
	event := "zadd"
	if o.incr {
		event = "zincr"
	}
	change := func(z *value.SortedSet) bool {
		for i, score := range scores {
			// The callback gets the member's current score, and returns the new score and whether
			// to store it.
			isNew := z.Update(pairs[2*i+1], func(old float64, has bool) (float64, bool) {
				if o.incr && has {
					score += old
					if math.IsNaN(score) {
						failed = true
						return 0, false
					}
				}
				allowed := !o.onlyPresent
				if has {
					allowed = !o.onlyAbsent && (!o.greater || score > old) && (!o.less || score < old)
				}
				if !allowed {
					skipped = true
					return 0, false
				}
				result = score
				if has && old != score {
					updated++
				}
				return score, true
			})
			if isNew {
				added++
			}
		}
		return added+updated > 0
	}
	if !editOrCreate(c, c.Args[1], event, change) {
		return
	}
	switch {
	case failed:
		c.Fail(msgScoreNaN)
	case o.incr && skipped:
		c.Null()
	case o.incr:
		c.Double(result)
	case o.countChanged:
		c.Int(int64(added + updated))
	default:
		c.Int(int64(added))
	}
}

// parseScore parses a score as Redis does: like C's strtod, except that leading spaces, NaN and
// numbers out of range are errors.
func parseScore(b []byte) (float64, bool) {
	if len(b) == 0 || b[0] <= ' ' {
		return 0, false
	}
	f, inRange, ok := strtod(b)
	return f, ok && inRange && !math.IsNaN(f)
}

// strtod parses a number as C's strtod does. inRange is false if it overflows or underflows a
// float64.
func strtod(b []byte) (f float64, inRange, ok bool) {
	s := strings.ToLower(strings.TrimLeft(string(b), " \t\n\v\f\r"))
	digits := strings.TrimLeft(s, "+-")
	switch {
	case strings.Contains(s, "_"):
		return 0, false, false
	case strings.HasPrefix(digits, "0x") && !strings.Contains(s, "p"):
		s += "p0" // Go requires an exponent in a hexadecimal float
	}
	f, err := strconv.ParseFloat(s, 64)
	if errors.Is(err, strconv.ErrRange) {
		return f, false, true
	}
	// Go does not report an underflow. It shows as a result of 0 although the mantissa has other
	// digits.
	mantissa, _, _ := strings.Cut(digits, "e")
	return f, f != 0 || !strings.ContainsAny(mantissa, "123456789"), err == nil
}

// cmdZIncrBy implements ZINCRBY key increment member.
func cmdZIncrBy(c *Call) { addScored(c, c.Args[2:], zaddOptions{incr: true}) }

func cmdZCard(c *Call) {
	if z, ok := view[*value.SortedSet](c, c.Args[1]); z != nil {
		c.Int(int64(z.Len()))
	} else if ok {
		c.Int(0)
	}
}

func cmdZScore(c *Call) {
	if z, ok := view[*value.SortedSet](c, c.Args[1]); ok {
		replyScore(c, z, c.Args[2])
	}
}

func cmdZMScore(c *Call) {
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, name := range c.Args[2:] {
		replyScore(c, z, name)
	}
}

func replyScore(c *Call, z *value.SortedSet, name []byte) {
	if z != nil {
		if score, ok := z.Score(name); ok {
			c.Double(score)
			return
		}
	}
	c.Null()
}

// replyRank implements ZRANK and, if reverse is set, ZREVRANK key member [WITHSCORE].
func replyRank(c *Call, reverse bool) {
	withScore := len(c.Args) == 4
	switch {
	case len(c.Args) > 4:
		c.failWrongArity()
		return
	case withScore && !isWord(c.Args[3], "WITHSCORE"):
		c.Fail(msgSyntax)
		return
	}
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	if z != nil {
		if rank, ok := z.Rank(c.Args[2]); ok {
			if reverse {
				rank = z.Len() - 1 - rank
			}
			if withScore {
				c.Array(2)
			}
			c.Int(int64(rank))
			if withScore {
				score, _ := z.Score(c.Args[2])
				c.Double(score)
			}
			return
		}
	}
	if withScore {
		c.NullArray()
	} else {
		c.Null()
	}
}

func cmdZRem(c *Call) {
	removed := 0
	ok := edit(c, c.Args[1], "zrem", func(z *value.SortedSet) bool {
		for _, name := range c.Args[2:] {
			if z.Delete(name) {
				removed++
			}
		}
		return removed > 0
	})
	if ok {
		c.Int(int64(removed))
	}
}

func cmdZScan(c *Call) {
	scanElements(c, func(z *value.SortedSet, cursor uint64, count int, emit func([]byte, func())) uint64 {
		return z.Scan(cursor, count, func(name []byte, score float64) {
			emit(name, func() { c.replyScannedScore(z, score) })
		})
	})
}

// cmdZRandMember implements ZRANDMEMBER key [count [WITHSCORES]]. With a negative count members may
// repeat.
func cmdZRandMember(c *Call) {
	count, scores := int64(1), false
	if len(c.Args) > 2 {
		var ok bool
		if count, scores, ok = c.argRandomCount("WITHSCORES"); !ok {
			return
		}
	}
	z, ok := view[*value.SortedSet](c, c.Args[1])
	switch {
	case !ok:
	case len(c.Args) == 2 && z == nil:
		c.Null()
	case len(c.Args) == 2:
		name, _ := z.At(randomRank(c, z))
		c.Bulk(name)
	case z == nil || count == 0:
		c.Array(0)
	case count < -maxWork:
		c.failTooMuchWork()
	case count < 0:
		start := len(c.Out)
		p := beginMembers(c, int(-count), scores)
		c.replyRepeated(start, -count, func() { p.add(z.At(randomRank(c, z))) })
	default:
		c.requireSample(z, count)
		allRanks := func() []int {
			all := make([]int, z.Len())
			for i := range all {
				all[i] = i
			}
			return all
		}
		pickOne := func() int { return randomRank(c, z) }
		id := func(rank int) int { return rank }
		ranks := sampleDistinct(c, z.Len(), int(min(count, int64(z.Len()))), allRanks, pickOne, id)
		p := beginMembers(c, len(ranks), scores)
		for _, rank := range ranks {
			p.add(z.At(rank))
		}
	}
}

func randomRank(c *Call, z *value.SortedSet) int { return int(c.Random() % uint64(z.Len())) }

// replyScannedScore replies with a score for ZSCAN, which is a string even in RESP3. Like Redis, it
// writes all digits of an integer if the set is small.
func (c *Call) replyScannedScore(z *value.SortedSet, score float64) {
	n := int64(score)
	isInteger := float64(n) == score && n > -1<<62 && n < 1<<62
	if isInteger && z.Encoding() == "listpack" {
		c.Bulk(strconv.AppendInt(nil, n, 10))
		return
	}
	proto := c.Proto
	c.Proto = resp.RESP2
	c.Double(score)
	c.Proto = proto
}

// memberWriter replies with members and, if scores is set, their scores. RESP2 has a flat array,
// and RESP3 has an array for each pair.
type memberWriter struct {
	call   *Call
	scores bool
}

// beginMembers begins a reply of n members.
func beginMembers(c *Call, n int, scores bool) memberWriter {
	if scores && c.Proto < resp.RESP3 {
		n *= 2
	}
	c.Array(n)
	return memberWriter{call: c, scores: scores}
}

func (p memberWriter) add(name []byte, score float64) {
	if p.scores && p.call.Proto >= resp.RESP3 {
		p.call.Array(2)
	}
	p.call.Bulk(name)
	if p.scores {
		p.call.Double(score)
	}
}
