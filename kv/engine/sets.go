package engine

import (
	"bytes"
	"slices"

	"pingd/kv/engine/value"
)

var setCommands = commandFuncs{
	"sadd":        cmdSAdd,
	"scard":       cmdSCard,
	"sdiff":       func(c *Call) { replyMembers(c, differenceOf) },
	"sdiffstore":  func(c *Call) { storeMembers(c, differenceOf, "sdiffstore") },
	"sinter":      func(c *Call) { replyMembers(c, intersectionOf) },
	"sintercard":  cmdSInterCard,
	"sinterstore": func(c *Call) { storeMembers(c, intersectionOf, "sinterstore") },
	"sismember":   cmdSIsMember,
	"smembers":    cmdSMembers,
	"smismember":  cmdSMIsMember,
	"smove":       cmdSMove,
	"spop":        cmdSPop,
	"srandmember": cmdSRandMember,
	"srem":        cmdSRem,
	"sscan":       cmdSScan,
	"sunion":      func(c *Call) { replyMembers(c, unionOf) },
	"sunionstore": func(c *Call) { storeMembers(c, unionOf, "sunionstore") },
}

func cmdSAdd(c *Call) {
	added := 0
	ok := editOrCreate(c, c.Args[1], "sadd", func(s *value.Set) bool {
		for _, m := range c.Args[2:] {
			if s.Add(m) {
				added++
			}
		}
		return added > 0
	})
	if ok {
		c.Int(int64(added))
	}
}

func cmdSRem(c *Call) {
	removed := 0
	ok := edit(c, c.Args[1], "srem", func(s *value.Set) bool {
		for _, m := range c.Args[2:] {
			if s.Delete(m) {
				removed++
			}
		}
		return removed > 0
	})
	if ok {
		c.Int(int64(removed))
	}
}

func cmdSCard(c *Call) {
	if s, ok := view[*value.Set](c, c.Args[1]); s != nil {
		c.Int(int64(s.Len()))
	} else if ok {
		c.Int(0)
	}
}

func cmdSIsMember(c *Call) {
	if s, ok := view[*value.Set](c, c.Args[1]); ok {
		c.replyBool(s != nil && s.Has(c.Args[2]))
	}
}

func cmdSMIsMember(c *Call) {
	s, ok := view[*value.Set](c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, m := range c.Args[2:] {
		c.replyBool(s != nil && s.Has(m))
	}
}

func cmdSMembers(c *Call) {
	s, ok := view[*value.Set](c, c.Args[1])
	if !ok {
		return
	}
	if s == nil {
		c.Writer.Set(0)
		return
	}
	c.Writer.Set(s.Len())
	s.Each(func(m []byte) bool {
		c.Bulk(m)
		return !c.TooLarge()
	})
}

func cmdSMove(c *Call) {
	src, dst, m := c.Args[1], c.Args[2], c.Args[3]
	from, ok := view[*value.Set](c, src)
	if !ok {
		return
	}
	if from == nil {
		c.Int(0)
		return
	}
	if _, ok := view[*value.Set](c, dst); !ok {
		return
	}
	if bytes.Equal(src, dst) || !from.Has(m) {
		c.replyBool(from.Has(m))
		return
	}
	edit(c, src, "srem", func(s *value.Set) bool { return s.Delete(m) })
	editOrCreate(c, dst, "sadd", func(s *value.Set) bool { return s.Add(m) })
	c.Int(1)
}

// cmdSPop implements SPOP key [count]. count is -1 if it was not given.
func cmdSPop(c *Call) {
	count, ok := c.argPopCount(func() { c.Fail(msgSyntax) })
	if !ok {
		return
	}
	s, ok := view[*value.Set](c, c.Args[1])
	switch {
	case !ok:
	case s == nil && count < 0:
		c.Null()
	case s == nil || count == 0:
		c.Writer.Set(0)
	case count < 0:
		edit(c, c.Args[1], "spop", func(s *value.Set) bool {
			m := s.Random(c.Random)
			c.Bulk(m)
			return s.Delete(m)
		})
	default:
		c.requireSample(s, count)
		edit(c, c.Args[1], "spop", func(s *value.Set) bool {
			taken := sampleSet(c, s, count)
			c.Writer.Set(len(taken))
			for _, m := range taken {
				s.Delete(m)
				c.Bulk(m)
			}
			return true
		})
	}
}

// sampleSet returns copies of up to n distinct random members.
func sampleSet(c *Call, s *value.Set, n int64) [][]byte {
	all := func() [][]byte {
		members := make([][]byte, 0, s.Len())
		s.Each(func(m []byte) bool {
			members = append(members, bytes.Clone(m))
			return true
		})
		return members
	}
	pickOne := func() []byte { return s.Random(c.Random) }
	id := func(m []byte) string { return string(m) }
	return sampleDistinct(c, s.Len(), int(min(n, int64(s.Len()))), all, pickOne, id)
}

// cmdSRandMember implements SRANDMEMBER key [count]. With a negative count members may repeat.
func cmdSRandMember(c *Call) {
	if len(c.Args) > 3 {
		c.Fail(msgSyntax)
		return
	}
	count := int64(1)
	if len(c.Args) == 3 {
		var ok bool
		if count, _, ok = c.argRandomCount("" /* no WITH option */); !ok {
			return
		}
	}
	s, ok := view[*value.Set](c, c.Args[1])
	switch {
	case !ok:
	case len(c.Args) == 2 && s == nil:
		c.Null()
	case len(c.Args) == 2:
		c.Bulk(s.Random(c.Random))
	case s == nil || count == 0:
		c.Array(0)
	case count < -maxWork:
		c.failTooMuchWork()
	case count < 0:
		start := len(c.Out)
		c.Array(int(-count))
		c.replyRepeated(start, -count, func() { c.Bulk(s.Random(c.Random)) })
	default:
		c.requireSample(s, count)
		list := sampleSet(c, s, count)
		c.Array(len(list))
		for _, m := range list {
			c.Bulk(m)
		}
	}
}

func cmdSScan(c *Call) {
	scanElements(c, func(s *value.Set, cursor uint64, count int, emit func([]byte, func())) uint64 {
		return s.Scan(cursor, count, func(m []byte) { emit(m, nil) })
	})
}

// setOperand is an input of SUNION, SINTER or SDIFF. It is nil for an absent key.
type setOperand = *value.Set

// viewSetOperands returns the sets of the keys. It replies with an error if a key has the wrong
// type or if combining the sets would take too long.
func viewSetOperands(c *Call, keys [][]byte) ([]setOperand, bool) {
	sets, values := make([]setOperand, len(keys)), make([]value.Value, len(keys))
	for i, key := range keys {
		var ok bool
		if sets[i], ok = view[*value.Set](c, key); !ok {
			return nil, false
		}
		if sets[i] != nil {
			values[i] = sets[i]
		}
	}
	return sets, c.requireSetWork(values)
}

// unionOf, differenceOf and intersectionOf call emit for each member of the result until emit
// returns false. Their callbacks have the form "skip || emit(m)", which continues the iteration
// after a skipped member.
func unionOf(sets []setOperand, emit func(m []byte) bool) {
	seen := value.NewSet()
	for _, s := range sets {
		if s != nil {
			s.Each(func(m []byte) bool { return !seen.Add(m) || emit(m) })
		}
	}
}

func differenceOf(sets []setOperand, emit func(m []byte) bool) {
	if sets[0] == nil {
		return
	}
	sets[0].Each(func(m []byte) bool {
		return slices.ContainsFunc(sets[1:], func(s setOperand) bool { return s != nil && s.Has(m) }) || emit(m)
	})
}

// intersectionOf looks up the members of the smallest set in the others.
func intersectionOf(sets []setOperand, emit func(m []byte) bool) {
	if slices.Contains(sets, nil) {
		return
	}
	smallest := slices.MinFunc(sets, func(a, b setOperand) int { return a.Len() - b.Len() })
	smallest.Each(func(m []byte) bool {
		return slices.ContainsFunc(sets, func(s setOperand) bool { return s != smallest && !s.Has(m) }) || emit(m)
	})
}

// replyMembers implements SUNION, SINTER and SDIFF.
func replyMembers(c *Call, combine func([]setOperand, func([]byte) bool)) {
	sets, ok := viewSetOperands(c, c.Args[1:])
	if !ok {
		return
	}
	start, n := len(c.Out), 0
	combine(sets, func(m []byte) bool {
		c.requireElement(m) // a union remembers its members
		c.Bulk(m)
		n++
		return !c.TooLarge()
	})
	c.SetFrom(start, n)
}

// storeMembers implements SUNIONSTORE, SINTERSTORE and SDIFFSTORE.
func storeMembers(c *Call, combine func([]setOperand, func([]byte) bool), event string) {
	sets, ok := viewSetOperands(c, c.Args[2:])
	if !ok {
		return
	}
	result := value.NewSet()
	combine(sets, func(m []byte) bool {
		c.requireElement(m)
		c.require(0, len(m)) // a union keeps its own copy of each member
		result.Add(m)
		return true
	})
	storeResult(c, c.Args[1], result, event)
}

// cmdSInterCard implements SINTERCARD numkeys key [key ...] [LIMIT limit].
func cmdSInterCard(c *Call) {
	keys, limit, ok := parseInterCard(c)
	if !ok {
		return
	}
	sets, ok := viewSetOperands(c, keys)
	if !ok {
		return
	}
	n := int64(0)
	intersectionOf(sets, func([]byte) bool {
		n++
		return limit == 0 || n < limit
	})
	c.Int(n)
}

// parseInterCard parses numkeys key [key ...] [LIMIT limit]. A limit of 0 means no limit.
func parseInterCard(c *Call) (keys [][]byte, limit int64, ok bool) {
	n, ok := value.ParseInt(c.Args[1])
	if !ok || n <= 0 {
		c.Fail("ERR numkeys should be greater than 0")
		return nil, 0, false
	}
	if n > int64(len(c.Args)-2) {
		c.Fail("ERR Number of keys can't be greater than number of args")
		return nil, 0, false
	}
	end := 2 + int(n)
	limit, ok = argCardinalityLimit(c, end)
	return c.Args[2:end], limit, ok
}

// argCardinalityLimit parses [LIMIT limit] from argument i on. A limit of 0 means no limit.
func argCardinalityLimit(c *Call, i int) (limit int64, ok bool) {
	for ; i < len(c.Args); i += 2 {
		if !isWord(c.Args[i], "LIMIT") || i+1 == len(c.Args) {
			c.Fail(msgSyntax)
			return 0, false
		}
		if limit, ok = value.ParseInt(c.Args[i+1]); !ok || limit < 0 {
			c.Fail("ERR LIMIT can't be negative")
			return 0, false
		}
	}
	return limit, true
}
