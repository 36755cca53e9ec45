package engine

import (
	"math"

	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

// In sortedSetCombineCommands, the last argument of combineCommand is the index of numkeys.
var sortedSetCombineCommands = commandFuncs{
	"zdiff":       func(c *Call) { combineCommand(c, differenceOfScored, 1) },
	"zdiffstore":  func(c *Call) { combineCommand(c, differenceOfScored, 2) },
	"zinter":      func(c *Call) { combineCommand(c, intersectionOfScored, 1) },
	"zintercard":  cmdZInterCard,
	"zinterstore": func(c *Call) { combineCommand(c, intersectionOfScored, 2) },
	"zunion":      func(c *Call) { combineCommand(c, unionOfScored, 1) },
	"zunionstore": func(c *Call) { combineCommand(c, unionOfScored, 2) },
}

// zsetOperand is an input of ZUNION, ZINTER or ZDIFF. It is a sorted set, or a plain set whose
// members have the score 1. Both fields are nil for an absent key.
type zsetOperand struct {
	sorted *value.SortedSet
	plain  *value.Set
	weight float64
	counts bool // AGGREGATE COUNT: each member has the score 1
}

// viewZSetOperands returns the operands for the keys. It replies with an error if a key has the
// wrong type or if combining the sets would take too long.
func viewZSetOperands(c *Call, keys [][]byte) ([]zsetOperand, bool) {
	list, values := make([]zsetOperand, len(keys)), make([]value.Value, len(keys))
	for i, key := range keys {
		list[i].weight = 1
		ent := c.Get(key)
		if ent == nil {
			continue
		}
		switch v := ent.Val.(type) {
		case *value.SortedSet:
			list[i].sorted = v
		case *value.Set:
			list[i].plain = v
		default:
			c.Fail(msgWrongType)
			return nil, false
		}
		values[i] = ent.Val
	}
	return list, c.requireSetWork(values)
}

// argZSetOperands parses numkeys key [key ...] from argument i on. It returns the operands and the
// index of the next argument.
func argZSetOperands(c *Call, i int) (list []zsetOperand, rest int, ok bool) {
	n, ok := c.ArgInt(i)
	switch {
	case !ok:
		return nil, 0, false
	case n < 1:
		c.Fail("ERR at least 1 input key is needed for '" + c.Spec.Name + "' command")
		return nil, 0, false
	case n > int64(len(c.Args)-i-1):
		c.Fail(msgSyntax)
		return nil, 0, false
	}
	rest = i + 1 + int(n)
	list, ok = viewZSetOperands(c, c.Args[i+1:rest])
	return list, rest, ok
}

func (s *zsetOperand) len() int {
	switch {
	case s.sorted != nil:
		return s.sorted.Len()
	case s.plain != nil:
		return s.plain.Len()
	}
	return 0
}

// weighted returns a score times the weight, or 0 if the product is NaN.
func (s *zsetOperand) weighted(score float64) float64 {
	if s.counts {
		return s.weight
	}
	score *= s.weight
	if math.IsNaN(score) {
		return 0
	}
	return score
}

// score returns the score of a member times the weight, which may be NaN. The conversion prevents
// the compiler from fusing the multiplication with a later addition, which would round differently
// on some CPUs.
func (s *zsetOperand) score(name []byte) (float64, bool) {
	switch {
	case s.sorted != nil:
		score, ok := s.sorted.Score(name)
		if s.counts {
			score = 1
		}
		return float64(score * s.weight), ok
	case s.plain != nil:
		return s.weight, s.plain.Has(name)
	}
	return 0, false
}

// each calls fn with each member and its weighted score, until fn returns false.
func (s *zsetOperand) each(fn func(name []byte, score float64) bool) {
	switch {
	case s.sorted != nil:
		s.sorted.Each(0, func(name []byte, score float64) bool { return fn(name, s.weighted(score)) })
	case s.plain != nil:
		s.plain.Each(func(name []byte) bool { return fn(name, s.weighted(1)) })
	}
}

// aggregate combines two scores of a member, as the AGGREGATE option selects.
type aggregate func(a, b float64) float64

func aggregateSum(a, b float64) float64 {
	if s := a + b; !math.IsNaN(s) {
		return s
	}
	return 0 // the sum of +inf and -inf
}

func aggregateMin(a, b float64) float64 {
	if b < a {
		return b
	}
	return a // also if b is NaN
}

func aggregateMax(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

// setScore sets a member of a result that is being built, within the budget.
func (c *Call) setScore(result *value.SortedSet, name []byte, score float64) {
	c.charge(elementSteps) // for inserting into the tree
	if result.Set(name, score) {
		c.requireElement(name)
	}
}

func unionOfScored(c *Call, list []zsetOperand, join aggregate) *value.SortedSet {
	result := value.NewSortedSet()
	for i := range list {
		list[i].each(func(name []byte, score float64) bool {
			if old, has := result.Score(name); has {
				score = join(old, score)
			}
			c.setScore(result, name, score)
			return true
		})
	}
	return result
}

// smallestOperand returns the operand with the fewest members.
func smallestOperand(list []zsetOperand) *zsetOperand {
	s := &list[0]
	for i := range list {
		if list[i].len() < s.len() {
			s = &list[i]
		}
	}
	return s
}

// eachCommonMember calls fn with each member that all operands have, and its aggregated score.
func eachCommonMember(list []zsetOperand, join aggregate, fn func(name []byte, score float64) bool) {
	smallest := smallestOperand(list)
	smallest.each(func(name []byte, score float64) bool {
		for i := range list {
			if s := &list[i]; s != smallest {
				other, has := s.score(name)
				if !has {
					return true
				}
				score = join(score, other)
			}
		}
		return fn(name, score)
	})
}

func intersectionOfScored(c *Call, list []zsetOperand, join aggregate) *value.SortedSet {
	result := value.NewSortedSet()
	eachCommonMember(list, join, func(name []byte, score float64) bool {
		c.setScore(result, name, score)
		return true
	})
	return result
}

func differenceOfScored(c *Call, list []zsetOperand, _ aggregate) *value.SortedSet {
	result := value.NewSortedSet()
	list[0].each(func(name []byte, score float64) bool {
		for i := range list[1:] {
			if _, has := list[i+1].score(name); has {
				return true
			}
		}
		c.setScore(result, name, score)
		return true
	})
	return result
}

// combineCommand implements ZUNION numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE
// SUM|MIN|MAX|COUNT] [WITHSCORES], as well as ZINTER, ZDIFF and the STORE variants. numKeysAt is
// the index of numkeys, which is 2 if a destination precedes it.
func combineCommand(c *Call, combine func(*Call, []zsetOperand, aggregate) *value.SortedSet, numKeysAt int) {
	list, rest, ok := argZSetOperands(c, numKeysAt)
	if !ok {
		return
	}
	store := numKeysAt == 2
	join, scores, ok := parseCombineOptions(c, list, rest, store)
	if !ok {
		return
	}
	result := combine(c, list, join)
	if store {
		storeResult(c, c.Args[1], result, c.Spec.Name)
		return
	}
	members := beginMembers(c, result.Len(), scores)
	result.Each(0, func(name []byte, score float64) bool {
		members.add(name, score)
		return !c.TooLarge()
	})
}

// hasAggregateCount reports whether a call contains the words AGGREGATE COUNT, and therefore needs
// a newer log format version. Keys with these names are a harmless false positive.
func hasAggregateCount(_ *spec.Command, args [][]byte) bool {
	for i, arg := range args[1:] {
		if isWord(arg, "COUNT") && isWord(args[i], "AGGREGATE") {
			return true
		}
	}
	return false
}

// parseCombineOptions parses the options from argument i on and sets the weights of the operands.
func parseCombineOptions(c *Call, list []zsetOperand, i int, store bool) (join aggregate, scores, ok bool) {
	join = aggregateSum
	difference := c.Spec.Name == "zdiff" || c.Spec.Name == "zdiffstore"
	for ; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !difference && isWord(arg, "WEIGHTS") && i+len(list) < len(c.Args):
			for j := range list {
				i++
				if list[j].weight, ok = parseScore(c.Args[i]); !ok {
					c.Fail("ERR weight value is not a float")
					return nil, false, false
				}
			}
		case !difference && isWord(arg, "AGGREGATE") && i+1 < len(c.Args):
			i++
			switch {
			case isWord(c.Args[i], "SUM"):
				join = aggregateSum
			case isWord(c.Args[i], "MIN"):
				join = aggregateMin
			case isWord(c.Args[i], "MAX"):
				join = aggregateMax
			case isWord(c.Args[i], "COUNT") && c.Level >= redis8Level:
				join = aggregateSum
			default:
				c.Fail(msgSyntax)
				return nil, false, false
			}
			for j := range list {
				list[j].counts = isWord(c.Args[i], "COUNT")
			}
		case !store && isWord(arg, "WITHSCORES"):
			scores = true
		default:
			c.Fail(msgSyntax)
			return nil, false, false
		}
	}
	return join, scores, true
}

// cmdZInterCard implements ZINTERCARD numkeys key [key ...] [LIMIT limit].
func cmdZInterCard(c *Call) {
	list, rest, ok := argZSetOperands(c, 1)
	if !ok {
		return
	}
	limit, ok := argCardinalityLimit(c, rest)
	if !ok {
		return
	}
	n := int64(0)
	eachCommonMember(list, aggregateSum, func([]byte, float64) bool {
		n++
		return limit == 0 || n < limit
	})
	c.Int(n)
}
