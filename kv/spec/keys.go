package spec

import (
	"bytes"
	"math"
	"slices"
	"strconv"
)

// KeySpecs say where the keys are among the words of a call.
type KeySpecs []KeySpec

// KeySpec is one of Redis's key specifications. It says where a run of keys begins in a call, and
// how far the run extends.
type KeySpec struct {
	Flags KeyFlags

	// The keys begin at word Index or, if Keyword is set, after that keyword. The search for the
	// keyword starts at word From. A negative From counts from the end, and makes the search go
	// backwards.
	Index   int
	Keyword string
	From    int

	// Last is the position of the last key relative to the first key or, if negative, to the end of
	// the call. Step is the distance between keys. If Limit is n, only the first 1/n of the
	// remaining words are keys, as in XREAD, where the second half are IDs.
	Last, Step, Limit int

	// Counted means that the run begins with the number of keys, as in EVAL.
	Counted bool

	// Unknown means that COMMAND shows the specification without a position. Unless Keyword is set,
	// the specification then finds no keys.
	Unknown bool
}

// KeyFlags describe what a command does with a key.
type KeyFlags uint16

// The flags, in the order of COMMAND INFO. The first four are mutually exclusive.
const (
	RO            KeyFlags = 1 << iota // reads the value
	RW                                 // reads and changes the value
	OW                                 // overwrites the value
	RM                                 // removes the key
	Access                             // returns or copies the contents of the value
	Update                             // changes data that is in the value
	Insert                             // only adds data to the value
	Delete                             // removes data from the value
	NotKey                             // a shard channel, which Redis Cluster routes like a key
	Incomplete                         // the specification may miss some keys
	VariableFlags                      // the flags depend on the other arguments, see Command.EachKeyFlags
)

var keyFlagNames = []string{
	"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags",
}

// Names returns the names of the flags, as COMMAND INFO shows them.
func (f KeyFlags) Names() []string { return namesOfBits(uint32(f), keyFlagNames) }

// key specifies a single key at a fixed position.
func key(word int, f KeyFlags) KeySpecs { return keys(word, word, 1, f) }

// keys specifies every step-th word from first to last. A negative last counts from the end, so -1
// is the last word.
func keys(first, last, step int, f KeyFlags) KeySpecs {
	if last > 0 {
		last -= first
	}
	return KeySpecs{{Index: first, Last: last, Step: step, Flags: f}}
}

// countedKeys specifies keys that are preceded by their number, which is at the given word.
func countedKeys(word int, f KeyFlags) KeySpecs {
	return KeySpecs{{Index: word, Step: 1, Counted: true, Flags: f}}
}

// countedPairs specifies key-value pairs that are preceded by the number of pairs.
func countedPairs(word int, f KeyFlags) KeySpecs {
	return KeySpecs{{Index: word, Step: 2, Counted: true, Flags: f}}
}

// keysAfter specifies keys that follow a keyword. from, last and limit are the fields of KeySpec
// with the same names.
func keysAfter(keyword string, from, last, limit int, f KeyFlags) KeySpecs {
	return KeySpecs{{Keyword: keyword, From: from, Last: last, Step: 1, Limit: limit, Flags: f}}
}

// unknownKeys specifies keys whose names are not among the words of the call.
func unknownKeys(f KeyFlags) KeySpecs { return KeySpecs{{Unknown: true, Flags: f}} }

// hiddenKeyAfter specifies a key after a keyword, without a position in COMMAND. It is used for the
// destination of SORT.
func hiddenKeyAfter(keyword string, from int, f KeyFlags) KeySpecs {
	return KeySpecs{{Keyword: keyword, From: from, Step: 1, Unknown: true, Flags: f}}
}

func (s KeySpecs) and(more KeySpecs) KeySpecs { return append(s, more...) }

// IsRange reports whether the keys are a range of words that begins at a fixed position.
func (k *KeySpec) IsRange() bool { return !k.Unknown && !k.Counted && k.Keyword == "" }

// findStart returns the position at which the keys begin in a call, or 0 if there are none.
func (k *KeySpec) findStart(args [][]byte) int {
	switch {
	case k.Keyword == "":
		return k.Index
	case k.Unknown:
		return k.findSortStart(args)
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

// findSortStart returns the position after the last STORE of SORT. As in Redis, it skips the
// operands of the other options, but not the operand of an earlier STORE.
func (k *KeySpec) findSortStart(args [][]byte) (begin int) {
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

// equalFold reports whether an argument equals a keyword, ignoring case.
func equalFold(b []byte, word string) bool {
	return len(b) == len(word) && bytes.EqualFold(b, []byte(word))
}

// findRange returns the positions of the first and the last key in a call. The last position may
// lie beyond the end of the call, and so does the first if there are no keys. ok is false if the
// call has an invalid count of keys.
func (k *KeySpec) findRange(args [][]byte) (first, last int, ok bool) {
	first = k.findStart(args)
	if first <= 0 || first >= len(args) {
		return len(args), 0, !k.Counted
	}
	last = first + k.Last
	switch {
	case k.Counted:
		n, err := strconv.Atoi(string(args[first]))
		if err != nil || n < 0 || n > (len(args)-first-1)/k.Step { // the count must fit the remaining words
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

// EachKey calls fn with each key of a call. args begin with the command's name. It finds no keys if
// the call has an invalid count of keys.
func (c *Command) EachKey(args [][]byte, fn func(key []byte)) {
	c.eachKey(args, func(key []byte, _ *KeySpec) { fn(key) })
}

// EachKeyFlags is like EachKey, but also passes flags that describe what the call does with each
// key.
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
	// If one specification has an invalid count, the call has no keys at all.
	for i := range c.Keys {
		if _, _, ok := c.Keys[i].findRange(args); !ok {
			return
		}
	}
	for i := range c.Keys {
		k := &c.Keys[i]
		if k.Flags&NotKey != 0 {
			continue
		}
		first, last, _ := k.findRange(args)
		for at := first; at <= last && at < len(args); at += k.Step {
			fn(args[at], k)
		}
	}
}

// variableFlags returns what a call of SET, DELEX or BITFIELD does with its key.
func variableFlags(c *Command, args [][]byte) KeyFlags {
	isGet := func(arg []byte) bool { return equalFold(arg, "GET") }
	switch options := args[min(3, len(args)):]; { // of SET, after the key and the value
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

// Compares reports whether the options of SET include a condition on the old value, such as IFEQ.
func Compares(options [][]byte) bool {
	return slices.ContainsFunc(options, func(arg []byte) bool {
		// The length and the first letter rule out the common options cheaply. |0x20 converts a
		// letter to lower case.
		return len(arg) > 3 && arg[0]|0x20 == 'i' &&
			(equalFold(arg, "IFEQ") || equalFold(arg, "IFNE") || equalFold(arg, "IFDEQ") || equalFold(arg, "IFDNE"))
	})
}

// Range returns the positions of the first and the last key and the step between keys, as COMMAND
// INFO shows them. All three are 0 if no key has a fixed position.
func (c *Command) Range() (first, last, step int) {
	first, last, step, _ = c.keyRange()
	return first, last, step
}

// keyRange computes Range by merging adjacent key specifications. It also reports whether some keys
// lie outside the range.
func (c *Command) keyRange() (first, last, step int, movable bool) {
	if len(c.Keys) == 1 && c.Keys[0].IsRange() {
		k := &c.Keys[0]
		return k.Index, k.rangeEnd(), k.Step, k.Flags&Incomplete != 0
	}
	first = math.MaxInt
	previousEnd := 0
	for i := range c.Keys {
		k := &c.Keys[i]
		movable = movable || k.Flags&Incomplete != 0
		adjacent := previousEnd == 0 || previousEnd == k.Index-1
		if !k.IsRange() || k.Step != 1 || !adjacent {
			movable = true
			continue
		}
		previousEnd = k.rangeEnd()
		first = min(first, k.Index)
		last = int(max(uint(last), uint(previousEnd))) // unsigned, because negative positions are the latest
		step = 1
	}
	if step == 0 {
		first = 0
	}
	return first, last, step, movable
}

// rangeEnd returns the position of the last key of a range, as COMMAND INFO shows it.
func (k *KeySpec) rangeEnd() int {
	if k.Last < 0 {
		return k.Last
	}
	return k.Index + k.Last
}

// StatePrefix begins the keys that pingd's nodes share with each other. They are hidden from
// clients that have no permission for them.
const StatePrefix = "/pingd/"
