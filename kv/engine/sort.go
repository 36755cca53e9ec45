package engine

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// sortOptions are the options of SORT.
type sortOptions struct {
	by            []byte   // the pattern of BY, or nil
	unsorted      bool     // BY a pattern without *: the elements keep their order
	offset, count int64    // LIMIT; a negative count means no limit
	gets          [][]byte // the patterns of GET
	descending    bool
	alphabetic    bool
	store         []byte // the destination key, or nil
}

// cmdSort implements SORT key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]]
// [ASC|DESC] [ALPHA] [STORE destination].
func cmdSort(c *Call, readOnly bool) {
	o, ok := parseSort(c, readOnly)
	if !ok {
		return
	}
	elements, ok := sortedElements(c, &o)
	if !ok {
		return
	}
	elements = o.limit(elements)
	if !c.requireWork(len(elements) * len(o.gets)) {
		return
	}
	if o.store == nil {
		c.Array(len(elements) * max(len(o.gets), 1))
		o.emit(c, elements, func(b []byte) {
			if b == nil {
				c.Null()
			} else {
				c.Bulk(b)
			}
		})
		return
	}
	result := value.NewList()
	o.emit(c, elements, func(b []byte) {
		c.require(elementSteps+len(b)/copiedPerStep, len(b)+2)
		result.Insert(result.Len(), b)
	})
	storeResult(c, o.store, result, "sortstore")
}

func parseSort(c *Call, readOnly bool) (o sortOptions, ok bool) {
	o.count = -1
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch arg := c.Args[i]; {
		case isWord(arg, "ASC"):
			o.descending = false
		case isWord(arg, "DESC"):
			o.descending = true
		case isWord(arg, "ALPHA"):
			o.alphabetic = true
		case isWord(arg, "LIMIT") && left >= 2:
			if o.offset, ok = c.ArgInt(i + 1); !ok {
				return o, false
			}
			if o.count, ok = c.ArgInt(i + 2); !ok {
				return o, false
			}
			i += 2
		case isWord(arg, "STORE") && left >= 1 && !readOnly:
			i++
			o.store = c.Args[i]
		case isWord(arg, "BY") && left >= 1:
			i++
			o.by = c.Args[i]
			o.unsorted = !bytes.Contains(o.by, []byte("*"))
		case isWord(arg, "GET") && left >= 1:
			i++
			o.gets = append(o.gets, c.Args[i])
		default:
			c.Fail(msgSyntax)
			return o, false
		}
	}
	return o, true
}

// sortItem is an element with its sort key.
type sortItem struct {
	index   int // the index before sorting, which breaks ties
	element []byte
	score   float64
	text    []byte // nil if absent, which sorts first
}

// sortedElements returns copies of all elements of the key in the order of the options.
func sortedElements(c *Call, o *sortOptions) ([][]byte, bool) {
	var list [][]byte
	ent := c.Get(c.Args[1])
	if ent != nil {
		switch ent.Val.(type) {
		case *value.List, *value.Set, *value.SortedSet:
		default:
			c.Fail(msgWrongType)
			return nil, false
		}
		if !c.requireWork(2 * ent.Val.Elements()) {
			return nil, false
		}
		ent.Val.EachElement(func(a, _ []byte) bool {
			c.require(len(a)/sortedPerStep, elementBytes+len(a))
			list = append(list, bytes.Clone(a))
			return true
		})
	}
	_, isSet := valueOf(ent).(*value.Set)
	if isSet && o.unsorted && (o.store != nil || c.inScript) {
		// As in Redis, a result that is stored or passed to a script must not depend on the
		// internal order of a set.
		o.unsorted = false
		o.by = nil
		o.alphabetic = true
	}
	if o.unsorted {
		if _, isSorted := valueOf(ent).(*value.SortedSet); isSorted && o.descending {
			slices.Reverse(list)
		}
		return list, true
	}
	items := make([]sortItem, len(list))
	for i, element := range list {
		items[i].index, items[i].element = i, element
		text := element
		if o.by != nil {
			text = lookupPattern(c, o.by, element)
		}
		if o.alphabetic {
			items[i].text = text
			continue
		}
		if len(text) == 0 {
			continue
		}
		var inRange, ok bool
		items[i].score, inRange, ok = strtod(text)
		if !ok || !inRange || math.IsNaN(items[i].score) {
			c.Fail("ERR One or more scores can't be converted into double")
			return nil, false
		}
	}
	slices.SortFunc(items, func(a, b sortItem) int {
		order := o.compare(&a, &b)
		if o.descending {
			order = -order
		}
		return cmp.Or(order, cmp.Compare(a.index, b.index))
	})
	for i := range items {
		list[i] = items[i].element
	}
	return list, true
}

func (o *sortOptions) compare(a, b *sortItem) int {
	if o.alphabetic {
		if a.text == nil || b.text == nil {
			return cmp.Compare(len(a.text), len(b.text))
		}
		return bytes.Compare(a.text, b.text)
	}
	return cmp.Or(cmp.Compare(a.score, b.score), bytes.Compare(a.element, b.element))
}

// limit applies the LIMIT option.
func (o *sortOptions) limit(list [][]byte) [][]byte {
	from := int(min(max(o.offset, 0), int64(len(list))))
	list = list[from:]
	if o.count >= 0 {
		list = list[:min(o.count, int64(len(list)))]
	}
	return list
}

// emit calls add with each element or, if there are GET patterns, with the value that each pattern
// refers to. A missing value is nil.
func (o *sortOptions) emit(c *Call, list [][]byte, add func([]byte)) {
	for _, element := range list {
		if len(o.gets) == 0 {
			add(element)
		}
		for _, pattern := range o.gets {
			add(lookupPattern(c, pattern, element))
		}
		if c.TooLarge() {
			return
		}
	}
}

// lookupPattern returns the string that a BY or GET pattern refers to, or nil. The first * in the
// pattern is replaced by the element to form a key. A suffix ->field selects a field of that hash.
// The pattern # is the element itself.
func lookupPattern(c *Call, pattern, element []byte) []byte {
	if string(pattern) == "#" {
		return element
	}
	before, after, ok := bytes.Cut(pattern, []byte("*"))
	if !ok {
		return nil
	}
	var field []byte
	if i := bytes.Index(after, []byte("->")); i >= 0 && i+2 < len(after) {
		after, field = after[:i], after[i+2:]
	}
	c.require(elementSteps+(len(pattern)+len(element))/scannedPerStep, 0)
	ent := c.Get(slices.Concat(before, element, after))
	switch v := valueOf(ent).(type) {
	case *value.Hash:
		if field != nil {
			if b, ok := v.Get(field); ok {
				return c.copyForSort(b)
			}
		}
	case *value.Number, *value.Text:
		if field == nil {
			return c.copyForSort(value.Bytes(v, nil))
		}
	}
	return nil
}

// sortedPerStep is how many bytes SORT copies, parses and compares in a step.
const sortedPerStep = 8

// copyForSort returns a copy of a value that a pattern refers to. The copy is never nil.
func (c *Call) copyForSort(b []byte) []byte {
	c.require(len(b)/sortedPerStep, len(b))
	return append([]byte{}, b...)
}

// valueOf returns the value of an entry, or nil if ent is nil.
func valueOf(ent *keyspace.Entry) value.Value {
	if ent == nil {
		return nil
	}
	return ent.Val
}
