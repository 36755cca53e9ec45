package spec

import (
	"bytes"
	"math"
	"slices"
	"strconv"
)

// KeySpecs say where the keys are among the words of a call.
type KeySpecs []KeySpec

// KeySpec is one of Redis's key specifications: where some of the keys begin, and how many
// there are.
type KeySpec struct {
	Flags KeyFlags

	// The keys begin at word Index, or after Keyword. The search for it begins at word From;
	// a negative From counts from the end, and the search goes backwards.
	Index   int
	Keyword string
	From    int

	// Last is the last key, counted from the first; if negative, from the end. With a Limit
	// of n only the first n-th part of the remaining words are keys.
	Last, Step, Limit int

	// Counted keys follow their number.
	Counted bool

	// COMMAND shows an Unknown specification without a position. It has none unless Keyword
	// is set.
	Unknown bool
}

// KeyFlags are what a command does with a key.
type KeyFlags uint16

// The flags, in the order of COMMAND INFO. The first four exclude each other.
const (
	RO     KeyFlags = 1 << iota // reads the value
	RW                          // reads and changes it
	OW                          // overwrites it
	RM                          // removes the key
	Access                      // replies or copies what is in the value
	Update
	Insert
	Delete
	NotKey // a channel, which has a slot in a cluster like a key
	Incomplete
	VariableFlags // depend on the other arguments, see Command.EachKeyFlags
)

var keyFlagNames = []string{
	"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags",
}

// Names returns the names of the flags, as COMMAND INFO shows them.
func (f KeyFlags) Names() []string { return names(uint32(f), keyFlagNames) }

// key is one key at a word.
func key(word int, f KeyFlags) KeySpecs { return keys(word, word, 1, f) }

// keys are the keys from one word to another, by step. A negative last counts from the end:
// -1 is the last word.
func keys(first, last, step int, f KeyFlags) KeySpecs {
	if last > 0 {
		last -= first
	}
	return KeySpecs{{Index: first, Last: last, Step: step, Flags: f}}
}

// counted are keys that follow their number.
func counted(word int, f KeyFlags) KeySpecs {
	return KeySpecs{{Index: word, Step: 1, Counted: true, Flags: f}}
}

// pairs are keys that follow the number of pairs: each has its value behind it.
func pairs(word int, f KeyFlags) KeySpecs {
	return KeySpecs{{Index: word, Step: 2, Counted: true, Flags: f}}
}

// after are keys that follow a keyword.
func after(keyword string, from, last, limit int, f KeyFlags) KeySpecs {
	return KeySpecs{{Keyword: keyword, From: from, Last: last, Step: 1, Limit: limit, Flags: f}}
}

// unknown are keys whose names are not among the words.
func unknown(f KeyFlags) KeySpecs { return KeySpecs{{Unknown: true, Flags: f}} }

// unshown is a key after a keyword that COMMAND does not show: the destination of SORT.
func unshown(keyword string, from int, f KeyFlags) KeySpecs {
	return KeySpecs{{Keyword: keyword, From: from, Step: 1, Unknown: true, Flags: f}}
}

func (s KeySpecs) and(more KeySpecs) KeySpecs { return append(s, more...) }

// IsRange reports whether the keys are those from a fixed word on.
func (k *KeySpec) IsRange() bool { return !k.Unknown && !k.Counted && k.Keyword == "" }

// begin returns the word where the keys begin, 0 if there are none.
func (k *KeySpec) begin(args [][]byte) int {
	switch {
	case k.Keyword == "":
		return k.Index
	case k.Unknown:
		return k.beginInSort(args)
	}
	i, step := k.From, 1
	if i < 0 {
		i, step = i+len(args), -1
	}
	for ; i > 0 && i < len(args); i += step {
		if equalFold(args[i], k.Keyword) {
			return i + 1
		}
	}
	return 0
}

// beginInSort returns the word after the last STORE of SORT. As in Redis, that may follow
// another STORE, but is no operand of the other options.
func (k *KeySpec) beginInSort(args [][]byte) (begin int) {
	for i := k.From; i < len(args)-1; i++ {
		switch arg := args[i]; {
		case equalFold(arg, k.Keyword):
			begin = i + 1
		case equalFold(arg, "LIMIT"):
			i += 2
		case equalFold(arg, "BY"), equalFold(arg, "GET"):
			i++
		}
	}
	return begin
}

// equalFold compares an argument with a word in upper case.
func equalFold(b []byte, word string) bool {
	return len(b) == len(word) && bytes.EqualFold(b, []byte(word))
}

// span returns the words of the first and of the last key, which may lie beyond the end; not
// ok if their number makes no sense. Without a key first is beyond the end.
func (k *KeySpec) span(args [][]byte) (first, last int, ok bool) {
	first = k.begin(args)
	if first <= 0 || first >= len(args) {
		return len(args), 0, !k.Counted
	}
	last = first + k.Last
	switch {
	case k.Counted:
		n, err := strconv.Atoi(string(args[first]))
		if err != nil || n < 0 || n > (len(args)-first-1)/k.Step {
			return len(args), 0, false
		}
		first++
		last = first + (n-1)*k.Step
	case k.Last < 0 && k.Limit > 0:
		last = first + (len(args)-first)/k.Limit + k.Last
	case k.Last < 0:
		last = len(args) + k.Last
	}
	return first, last, true
}

// HasKeys reports whether calls of the command may have keys.
func (c *Command) HasKeys() bool {
	return slices.ContainsFunc(c.Keys, func(k KeySpec) bool { return k.Flags&NotKey == 0 })
}

// EachKey calls fn with each key of a call; args begin with the command's name. There are none
// if the call has a wrong number of keys.
func (c *Command) EachKey(args [][]byte, fn func(key []byte)) {
	c.eachKey(args, func(key []byte, _ *KeySpec) { fn(key) })
}

// EachKeyFlags is EachKey with what the call does to each key.
func (c *Command) EachKeyFlags(args [][]byte, fn func(key []byte, f KeyFlags)) {
	c.eachKey(args, func(key []byte, k *KeySpec) {
		if k.Flags&VariableFlags != 0 {
			fn(key, variableFlags(c, args))
			return
		}
		fn(key, k.Flags)
	})
}

func (c *Command) eachKey(args [][]byte, fn func(key []byte, k *KeySpec)) {
	for i := range c.Keys {
		if _, _, ok := c.Keys[i].span(args); !ok {
			return
		}
	}
	for i := range c.Keys {
		k := &c.Keys[i]
		if k.Flags&NotKey != 0 {
			continue
		}
		first, last, _ := k.span(args)
		for at := first; at <= last && at < len(args); at += k.Step {
			fn(args[at], k)
		}
	}
}

// variableFlags returns what a call of SET, DELEX or BITFIELD does with its key.
func variableFlags(c *Command, args [][]byte) KeyFlags {
	isGet := func(arg []byte) bool { return equalFold(arg, "GET") }
	switch options := args[min(3, len(args)):]; {
	case c.Name == "delex" && len(args) == 2:
		return RM | Delete
	case c.Name == "delex":
		return RW | Delete
	case c.Name == "set" && !slices.ContainsFunc(options, isGet):
		if Compares(options) {
			return RW | Update
		}
		return OW | Update
	case c.Name == "bitfield":
		i := 2
		for i+2 < len(args) && isGet(args[i]) { // GET type offset
			i += 3
		}
		if i == len(args) {
			return RO | Access
		}
	}
	return RW | Access | Update
}

// Compares reports whether the options of SET have one that compares the old value.
func Compares(options [][]byte) bool {
	return slices.ContainsFunc(options, func(arg []byte) bool {
		return len(arg) > 3 && arg[0]|0x20 == 'i' &&
			(equalFold(arg, "IFEQ") || equalFold(arg, "IFNE") || equalFold(arg, "IFDEQ") || equalFold(arg, "IFDNE"))
	})
}

// Range returns the positions of the first and the last key and the step between keys, as
// COMMAND INFO shows them; all 0 if no key has a fixed position.
func (c *Command) Range() (first, last, step int) {
	first, last, step, _ = c.keyRange()
	return first, last, step
}

// keyRange is Range, and reports whether some keys are outside the range.
func (c *Command) keyRange() (first, last, step int, movable bool) {
	if len(c.Keys) == 1 && c.Keys[0].IsRange() {
		k := &c.Keys[0]
		return k.Index, k.end(), k.Step, k.Flags&Incomplete != 0
	}
	first = math.MaxInt
	before := 0
	for i := range c.Keys {
		k := &c.Keys[i]
		movable = movable || k.Flags&Incomplete != 0
		if !k.IsRange() || k.Step != 1 || before != 0 && before != k.Index-1 {
			movable = true
			continue
		}
		before = k.end()
		first, last, step = min(first, k.Index), int(max(uint(last), uint(before))), 1
	}
	if step == 0 {
		first = 0
	}
	return first, last, step, movable
}

// end returns the last word of a range, as COMMAND INFO shows it.
func (k *KeySpec) end() int {
	if k.Last < 0 {
		return k.Last
	}
	return k.Index + k.Last
}

// StatePrefix begins the keys that pingd's nodes share with each other. They are hidden from
// clients that have no permission for them.
const StatePrefix = "/pingd/"
