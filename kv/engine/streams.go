package engine

import (
	"bytes"
	"strconv"
	"strings"

	"pingd/kv/engine/value"
)

// streamCommands add, read and delete the entries of a stream. Throughout the files for streams, v
// is the stream and g is a consumer group. v.Last is the last ID that was generated, v.Top() is the
// ID of the last entry that still exists, and v.Added counts all entries that were ever added.
var streamCommands = commandFuncs{
	"xackdel":   cmdXAckDel,
	"xadd":      cmdXAdd,
	"xcfgset":   cmdXCfgSet,
	"xdel":      cmdXDel,
	"xdelex":    cmdXDelEX,
	"xlen":      cmdXLen,
	"xrange":    func(c *Call) { replyRange(c, c.Args[2], c.Args[3], false /* reverse */) },
	"xrevrange": func(c *Call) { replyRange(c, c.Args[3], c.Args[2], true /* reverse */) },
	"xsetid":    cmdXSetID,
	"xtrim":     cmdXTrim,
}

const msgStreamID = "ERR Invalid stream ID specified as stream command argument"

// replyStreamID replies with an ID.
func (c *Call) replyStreamID(id value.StreamID) {
	var buf [2*maxIntDigits + 1]byte // ms-seq
	c.Bulk(id.AppendText(buf[:0]))
}

// parseStreamID parses an ID of the form ms-seq. If the argument has only the ms part, the sequence
// number is seq.
func parseStreamID(arg []byte, seq uint64) (id value.StreamID, ok bool) {
	if string(arg) == "-" || string(arg) == "+" {
		return id, false
	}
	ms, seqText, has := bytes.Cut(arg, []byte("-"))
	id.MS, ok = parseUint(ms)
	if !ok || !has {
		id.Seq = seq
		return id, ok
	}
	id.Seq, ok = parseUint(seqText)
	return id, ok
}

// parseUint parses one of the two numbers of an ID.
func parseUint(b []byte) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(string(b), "+"), 10, 64)
	return n, err == nil
}

// argStreamID parses argument i as an ID.
func (c *Call) argStreamID(i int) (id value.StreamID, ok bool) {
	if id, ok = parseStreamID(c.Args[i], 0 /* default seq */); !ok {
		c.Fail(msgStreamID)
	}
	return id, ok
}

// argStreamIDs parses the arguments from i on as IDs.
func (c *Call) argStreamIDs(i int) (ids []value.StreamID, ok bool) {
	ids = make([]value.StreamID, len(c.Args)-i)
	for j := range ids {
		if ids[j], ok = c.argStreamID(i + j); !ok {
			return nil, false
		}
	}
	return ids, true
}

// parseIDRange parses the bounds of a range of IDs and returns them as inclusive bounds. A bound
// that starts with "(" is exclusive.
func (c *Call) parseIDRange(from, to []byte) (start, end value.StreamID, ok bool) {
	if start, ok = c.parseIDBound(from, "start", 0, value.StreamID.Next); ok {
		end, ok = c.parseIDBound(to, "end", value.MaxStreamID.Seq, value.StreamID.Previous)
	}
	return start, end, ok
}

// parseIDBound parses one bound. which names it in the error reply, seq is its default sequence
// number, and inside moves an exclusive bound one ID into the range.
func (c *Call) parseIDBound(arg []byte, which string, seq uint64, inside func(value.StreamID) (value.StreamID, bool)) (id value.StreamID, ok bool) {
	exclusive := len(arg) > 1 && arg[0] == '('
	switch {
	case exclusive:
		id, ok = parseStreamID(arg[1:], seq)
	case string(arg) == "-":
		return id, true
	case string(arg) == "+":
		return value.MaxStreamID, true
	default:
		id, ok = parseStreamID(arg, seq)
	}
	if !ok {
		c.Fail(msgStreamID)
		return id, false
	}
	if exclusive {
		if id, ok = inside(id); !ok {
			c.Fail("ERR invalid " + which + " ID for the interval")
		}
	}
	return id, ok
}

// streamTrim holds the trimming options of XADD and XTRIM.
type streamTrim struct {
	by          trimStrategy
	maxLen      int64
	minID       value.StreamID
	approximate bool  // the ~ option: remove only complete blocks of entries, as Redis does
	limit       int64 // LIMIT; -1 until checkTrim sets the default
	// KEEPREF, DELREF or ACKED
	refs referencePolicy
}

// trimStrategy is MAXLEN, MINID or neither.
type trimStrategy uint8

const (
	noTrim trimStrategy = iota
	trimToLen
	trimToID
)

// trimBlock is the number of entries that an approximate trim removes at once. It is the size of a
// stream node in Redis. All replicas must remove the same entries, so blocks are independent of the
// chunks in memory.
const trimBlock = 100

// defaultTrimLimit is the limit of a trim with ~, as in Redis.
const defaultTrimLimit = 100 * trimBlock

// parseTrim parses the options of XADD and XTRIM from argument 2 on, and returns the index of the
// first argument that is not an option.
//
// It calls other for each argument that is not a trimming option. other returns the number of
// arguments that it consumed, 0 if the options end there, or a negative number after replying with
// an error.
func (c *Call) parseTrim(other func(i int) (words int)) (t streamTrim, next int, ok bool) {
	t.limit = -1
	i := 2
options:
	for ; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch arg := c.Args[i]; {
		case isWord(arg, "MAXLEN") && more > 0, isWord(arg, "MINID") && more > 0:
			if t.by != noTrim {
				c.Fail("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
				return t, 0, false
			}
			t.by = trimToLen
			if isWord(arg, "MINID") {
				t.by = trimToID
			}
			i++
			if more > 1 && (string(c.Args[i]) == "~" || string(c.Args[i]) == "=") {
				t.approximate = c.Args[i][0] == '~'
				i++
			}
			if !c.parseTrimThreshold(&t, i) {
				return t, 0, false
			}
		case isWord(arg, "LIMIT") && more > 0:
			i++
			if t.limit, ok = c.ArgInt(i); !ok {
				return t, 0, false
			}
			if t.limit < 0 {
				c.Fail("ERR The LIMIT argument must be >= 0.")
				return t, 0, false
			}
		// Older log entries do not know the options of Redis 8.
		case c.Level >= redis8Level && t.refs.parse(arg): // parse has recorded the option
		default:
			switch words := other(i); {
			case words == 0:
				break options
			case words < 0:
				return t, 0, false
			default:
				i += words - 1
			}
		}
	}
	return t, i, true
}

func (c *Call) parseTrimThreshold(t *streamTrim, i int) (ok bool) {
	if t.by == trimToID {
		t.minID, ok = c.argStreamID(i)
		return ok
	}
	t.maxLen, ok = c.ArgInt(i)
	if ok && t.maxLen < 0 {
		c.Fail("ERR The MAXLEN argument must be >= 0.")
		return false
	}
	return ok
}

// checkTrim validates the combination of options and sets the default limit.
func (c *Call) checkTrim(t *streamTrim) bool {
	switch {
	case t.limit > 0 && t.by == noTrim:
		c.Fail("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
		return false
	case t.by == noTrim && c.Spec.Name == "xtrim":
		c.Fail("ERR syntax error, XTRIM must be called with a trimming strategy")
		return false
	case t.limit >= 0 && !t.approximate:
		c.Fail("ERR syntax error, LIMIT cannot be used without the special ~ option")
		return false
	case t.limit < 0 && t.approximate:
		t.limit = defaultTrimLimit
	}
	return true
}

// apply trims the stream and returns how many entries it removed.
func (t *streamTrim) apply(c *Call, v *value.Stream) int {
	if t.refs == dropReferences || t.refs == ifAcknowledged {
		return t.applyWithReferences(c, v)
	}
	n := 0
	switch t.by {
	case noTrim:
		return 0
	case trimToLen:
		n = int(max(int64(v.Len())-t.maxLen, 0))
	case trimToID:
		n = v.Rank(t.minID)
	}
	if t.approximate {
		n = t.roundToBlocks(v, n)
	}
	if n > 0 {
		v.DeleteFirst(n)
		c.charge(trimBlock/2 + n/trimBlock)
	}
	return n
}

// roundToBlocks rounds n, a number of entries at the start of the stream, down to complete blocks
// within the limit. The first block may have lost entries to an exact trim.
func (t *streamTrim) roundToBlocks(v *value.Stream, n int) int {
	gone := missingFromFirstBlock(v)
	roundDown := func(n int) int { return max((gone+n)/trimBlock*trimBlock-gone, 0) }
	if n < v.Len() {
		n = roundDown(n)
	}
	if t.limit > 0 && int64(n) > t.limit {
		n = roundDown(int(t.limit))
	}
	return n
}

// missingFromFirstBlock returns how many entries have been removed from the first block. Blocks are
// counted from the first entry that was ever added, so the result is (v.Added - v.Len()) modulo
// trimBlock.
func missingFromFirstBlock(v *value.Stream) int {
	return (int(v.Added%trimBlock) - v.Len()%trimBlock + trimBlock) % trimBlock
}

// cmdXAdd implements XADD key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMPAUTO producer|IDMP producer name]
// [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field value ...].
func cmdXAdd(c *Call) {
	args, ok := c.parseXAdd()
	if !ok {
		return
	}
	trimmed := 0
	add := func(v *value.Stream) bool {
		c.requireTrim(v, &args.trim)
		// A retry of XADD with IDMP gets the ID of the entry that the first attempt added.
		if id, has := v.Producers.Find(args.producer, args.idempotentID, c.Now); has && args.producer != nil {
			c.replyStreamID(id)
			return false
		}
		if v.Last == value.MaxStreamID {
			c.Fail("ERR The stream has exhausted the last possible ID, unable to add more items")
			return false
		}
		id := args.requested.after(v.Last, c.Now)
		if id.Compare(v.Last) <= 0 {
			c.Fail("ERR The ID specified in XADD is equal or smaller than the target stream top item")
			return false
		}
		v.Append(id, args.fields)
		v.Last = id
		v.Added++
		if args.producer != nil {
			v.Producers.Add(args.producer, args.idempotentID, id, c.Now)
		}
		trimmed = args.trim.apply(c, v)
		c.replyStreamID(id)
		return true
	}
	key := c.Args[1]
	if args.noCreate {
		v, ok := view[*value.Stream](c, key)
		if !ok {
			return
		}
		if v == nil {
			c.Null()
			return
		}
	}
	if editOrCreate(c, key, "xadd", add) && trimmed > 0 {
		c.Notify(ClassStream, "xtrim", key)
	}
}

// xaddArgs holds the parsed arguments of XADD.
type xaddArgs struct {
	noCreate  bool // NOMKSTREAM
	trim      streamTrim
	requested requestedID
	fields    [][]byte

	producer, idempotentID []byte // the producer ID and the idempotent ID of IDMP
	autoID                 bool   // IDMPAUTO: idempotentID is derived from the fields
}

// parseXAdd parses the arguments of XADD. On failure it replies with the error.
func (c *Call) parseXAdd() (a xaddArgs, ok bool) {
	t, at, ok := c.parseTrim(func(i int) int {
		if isWord(c.Args[i], "NOMKSTREAM") {
			a.noCreate = true
			return 1
		}
		return c.parseProducer(&a, i)
	})
	if !ok {
		return a, false
	}
	if at < len(c.Args) {
		if a.requested, ok = c.parseRequestedID(c.Args[at]); !ok {
			return a, false
		}
		// The Redis server that is being copied sends the IDs that it generated, so its commands
		// are exempt.
		if a.producer != nil && (a.requested.complete || a.requested.timeOnly) && !c.fromSource {
			c.Fail("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
			return a, false
		}
	}
	if !c.checkTrim(&t) {
		return a, false
	}
	a.trim = t
	a.fields = c.Args[min(at+1, len(c.Args)):]
	if len(a.fields) == 0 || len(a.fields)%2 != 0 {
		c.failWrongArity()
		return a, false
	}
	if a.autoID {
		a.idempotentID = autoIdempotentID(a.fields)
	}
	if a.requested.complete && a.requested.id.IsZero() {
		c.Fail("ERR The ID specified in XADD must be greater than 0-0")
		return a, false
	}
	return a, true
}

// requestedID is the ID argument of XADD. If neither flag is set, it is *.
type requestedID struct {
	id       value.StreamID
	complete bool // ms-seq
	timeOnly bool // ms-*
}

func (c *Call) parseRequestedID(arg []byte) (req requestedID, ok bool) {
	if string(arg) == "*" {
		return req, true
	}
	if ms, isTime := bytes.CutSuffix(arg, []byte("-*")); isTime {
		req.timeOnly = true
		req.id.MS, ok = parseUint(ms)
	} else {
		req.complete = true
		req.id, ok = parseStreamID(arg, 0)
	}
	if !ok {
		c.Fail(msgStreamID)
	}
	return req, ok
}

// after returns the ID for the entry that follows last. If no such ID matches the request, the
// result is not greater than last.
func (req *requestedID) after(last value.StreamID, now int64) value.StreamID {
	switch {
	case req.complete:
		return req.id
	case req.timeOnly && req.id.MS != last.MS:
		return req.id
	case !req.timeOnly && uint64(now) > last.MS:
		return value.StreamID{MS: uint64(now)}
	}
	if req.timeOnly && last.Seq == value.MaxStreamID.Seq {
		return last
	}
	next, _ := last.Next()
	return next
}

// cmdXTrim implements XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count] [KEEPREF|DELREF|ACKED].
func cmdXTrim(c *Call) {
	t, at, ok := c.parseTrim(func(int) int { return 0 })
	if !ok {
		return
	}
	if at != len(c.Args) {
		c.Fail(msgSyntax)
		return
	}
	if !c.checkTrim(&t) {
		return
	}
	n := 0
	ok = edit(c, c.Args[1], "xtrim", func(v *value.Stream) bool {
		c.requireTrim(v, &t)
		n = t.apply(c, v)
		return n > 0
	})
	if ok {
		c.Int(int64(n))
	}
}

func cmdXLen(c *Call) {
	if v, ok := view[*value.Stream](c, c.Args[1]); v != nil {
		c.Int(int64(v.Len()))
	} else if ok {
		c.Int(0)
	}
}

// deleteEntry deletes an entry and updates the stream's highest deleted ID. It reports whether the
// entry existed.
func deleteEntry(v *value.Stream, id value.StreamID) bool {
	deleted := v.Delete(id)
	if deleted && id.Compare(v.MaxDeleted) > 0 {
		v.MaxDeleted = id
	}
	return deleted
}

func cmdXDel(c *Call) {
	v, ok := view[*value.Stream](c, c.Args[1])
	if v == nil { // Redis does not look at the IDs
		if ok {
			c.Int(0)
		}
		return
	}
	ids, ok := c.argStreamIDs(2)
	if !ok {
		return
	}
	n := 0
	edit(c, c.Args[1], "xdel", func(v *value.Stream) bool {
		for _, id := range ids {
			if deleteEntry(v, id) {
				n++
			}
		}
		return n > 0
	})
	c.Int(int64(n))
}

// cmdXSetID implements XSETID key last-id [ENTRIESADDED n] [MAXDELETEDID id].
func cmdXSetID(c *Call) {
	last, ok := c.argStreamID(2)
	if !ok {
		return
	}
	added, deleted := int64(-1), value.StreamID{}
	for i := 3; i < len(c.Args); i += 2 {
		switch arg := c.Args[i]; {
		case i+1 == len(c.Args):
			c.Fail(msgSyntax)
			return
		case isWord(arg, "ENTRIESADDED"):
			if added, ok = c.ArgInt(i + 1); !ok {
				return
			}
			if added < 0 {
				c.Fail("ERR entries_added must be positive")
				return
			}
		case isWord(arg, "MAXDELETEDID"):
			if deleted, ok = c.argStreamID(i + 1); !ok {
				return
			}
			if last.Compare(deleted) < 0 {
				c.Fail("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
				return
			}
		default:
			c.Fail(msgSyntax)
			return
		}
	}
	v, ok := view[*value.Stream](c, c.Args[1])
	switch {
	case !ok:
	case v == nil:
		c.Fail(msgNoKey)
	case v.Len() > 0 && last.Compare(v.Top()) < 0:
		c.Fail("ERR The ID specified in XSETID is smaller than the target stream top item")
	case v.Len() > 0 && added >= 0 && int64(v.Len()) > added:
		c.Fail("ERR The entries_added specified in XSETID is smaller than the target stream length")
	default:
		edit(c, c.Args[1], "xsetid", func(v *value.Stream) bool {
			v.Last = last
			if added >= 0 {
				v.Added = uint64(added)
			}
			if !deleted.IsZero() {
				v.MaxDeleted = deleted
			}
			return true
		})
		c.OK()
	}
}

// replyRange implements XRANGE and, if reverse is set, XREVRANGE key from to [COUNT n].
func replyRange(c *Call, from, to []byte, reverse bool) {
	start, end, ok := c.parseIDRange(from, to)
	if !ok {
		return
	}
	count := int64(-1)
	for i := 4; i < len(c.Args); i += 2 {
		if !isWord(c.Args[i], "COUNT") || i+1 == len(c.Args) {
			c.Fail(msgSyntax)
			return
		}
		if count, ok = c.ArgInt(i + 1); !ok {
			return
		}
		count = max(count, 0)
	}
	v, ok := view[*value.Stream](c, c.Args[1])
	switch {
	case !ok:
	case v == nil:
		c.Array(0)
	case count == 0:
		c.NullArray()
	default:
		c.replyEntries(v, start, end, count, reverse)
	}
}

// replyEntries replies with the entries from start to end, inclusive. A count that is not negative
// limits their number.
func (c *Call) replyEntries(v *value.Stream, start, end value.StreamID, count int64, reverse bool) {
	n := int64(max(v.RankAfter(end)-v.Rank(start), 0))
	if count >= 0 {
		n = min(n, count)
	}
	c.Array(int(n))
	if n == 0 {
		return
	}
	each := func(e *value.StreamEntry) bool {
		c.replyEntry(e)
		n--
		return n > 0 && !c.TooLarge()
	}
	if reverse {
		v.EachBack(end, each)
	} else {
		v.Each(start, each)
	}
}

func (c *Call) replyEntry(e *value.StreamEntry) {
	c.Array(2)
	c.replyIDAndFields(e)
}

// replyIDAndFields replies with the ID and the fields of an entry, without an enclosing array.
func (c *Call) replyIDAndFields(e *value.StreamEntry) {
	c.replyStreamID(e.ID)
	c.Array(2 * e.Fields)
	e.EachField(func(name, val []byte) {
		c.Bulk(name)
		c.Bulk(val)
	})
}
