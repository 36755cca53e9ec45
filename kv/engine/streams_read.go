package engine

import (
	"cmp"
	"math"
	"slices"
	"time"

	"pingd/kv/engine/value"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// streamReadCommands deliver the entries of streams. v.Top() is the ID of a stream's last entry,
// and g.Last is the last ID that a group has delivered, so a group has unread entries while v.Top()
// is greater.
var streamReadCommands = commandFuncs{
	"pingd.stream": cmdStream,
	"xread":        cmdXRead,
	"xreadgroup":   cmdXReadGroup,
}

// streamRead holds the parsed arguments of XREAD or XREADGROUP.
type streamRead struct {
	group, consumer []byte
	count           int64 // -1: no limit
	noAck           bool
	claims          bool  // CLAIM: deliver pending entries of any consumer before new entries
	idle            int64 // the minimum idle time of CLAIM, in milliseconds
	keys, ids       [][]byte

	waits   bool          // BLOCK was given
	timeout time.Duration // the timeout of BLOCK
}

// WaitingRead describes a call of XREAD or XREADGROUP that has the BLOCK option.
type WaitingRead struct {
	Keys, IDs [][]byte      // IDs is a subslice of the call's arguments
	Group     []byte        // nil for XREAD
	Limit     time.Duration // the timeout, or 0 for none

	// If Claims is set, the call also takes pending entries that have been idle for Idle.
	Claims bool
	Idle   time.Duration
}

// ParseWaitingRead parses a command. It returns nil unless the command is a valid XREAD or
// XREADGROUP with BLOCK. It is cheap for all other commands.
func ParseWaitingRead(cmd *spec.Command, args [][]byte) *WaitingRead {
	if !cmd.Is(spec.Blocking) || cmd.Group != spec.GroupStream { // this runs for every command of every client
		return nil
	}
	c := Call{Spec: cmd, Args: args, Level: spec.Level}
	r, ok := c.parseStreamRead()
	if !ok || !r.waits {
		return nil
	}
	return &WaitingRead{
		Keys:   r.keys,
		IDs:    r.ids,
		Group:  r.group,
		Limit:  r.timeout,
		Claims: r.claims,
		Idle:   time.Duration(min(r.idle, maxTimeout.Milliseconds())) * time.Millisecond,
	}
}

// hasRedis8ReadOption reports whether a call of XREAD or XREADGROUP uses a feature of Redis 8:
// CLAIM, or the ID + for the last entry.
func hasRedis8ReadOption(cmd *spec.Command, args [][]byte) bool {
	isLast := func(id []byte) bool { return string(id) == "+" }
	mayUse := func(arg []byte) bool { return isLast(arg) || isWord(arg, "CLAIM") }
	if !slices.ContainsFunc(args[3:], mayUse) { // a quick test that may also match a key
		return false
	}
	c := Call{Spec: cmd, Args: args, Level: redis8Level}
	r, ok := c.parseStreamRead()
	return ok && (r.claims || slices.ContainsFunc(r.ids, isLast))
}

// cmdStream implements PINGD.STREAM key [group [idle]], which a node uses to poll a stream for
// blocked clients. Without a group, it replies with the stream's last ID. With a group, it replies
// as replyGroupReadiness does, or with an error that unblocks XREADGROUP.
func cmdStream(c *Call) {
	ent := c.Get(c.Args[1])
	if len(c.Args) == 2 {
		last := value.StreamID{}
		if ent != nil {
			if v, ok := ent.Val.(*value.Stream); ok {
				last = v.Last
			}
		}
		c.replyStreamID(last)
		return
	}
	if ent != nil {
		if v, ok := ent.Val.(*value.Stream); ok {
			if g := v.Group(c.Args[2]); g != nil {
				c.replyGroupReadiness(v, g)
			} else {
				c.Fail("NOGROUP the consumer group this client was blocked on no longer exists")
			}
			return
		}
	}
	c.Fail("UNBLOCKED the stream key no longer exists")
}

// replyGroupReadiness replies with 1 if the group has unread entries, or a pending entry that has
// been idle for the milliseconds in argument 3. If a pending entry will be that idle in n
// milliseconds, it replies with -n. Otherwise it replies with 0.
func (c *Call) replyGroupReadiness(v *value.Stream, g *value.StreamGroup) {
	if len(c.Args) > 3 && v.Top().Compare(g.Last) <= 0 {
		idle, ok := c.ArgInt(3)
		if !ok {
			return
		}
		if at, pending := g.OldestDelivery(v.Has); pending {
			if left := idle - max(c.Now-at, 0); left > 0 {
				c.Int(-left)
			} else {
				c.Int(1)
			}
			return
		}
	}
	c.replyBool(v.Top().Compare(g.Last) > 0)
}

// parseStreamRead parses the arguments of XREAD and XREADGROUP: [GROUP group consumer] [COUNT n]
// [BLOCK ms] [NOACK] [CLAIM ms] STREAMS key [key ...] id [id ...]. The engine itself never blocks.
func (c *Call) parseStreamRead() (r streamRead, ok bool) {
	r.count = -1
	grouped := c.Spec.Name == "xreadgroup"
	for i := 1; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch arg := c.Args[i]; {
		case isWord(arg, "BLOCK") && more > 0:
			if c.inScript {
				c.Fail("ERR " + string(c.Args[0]) + " command is not allowed with BLOCK option from scripts")
				return r, false
			}
			i++
			var errText string
			if r.timeout, errText = parseMilliseconds(c.Args[i]); errText != "" {
				c.Fail(errText)
				return r, false
			}
			r.waits = true
		case isWord(arg, "COUNT") && more > 0:
			i++
			if r.count, ok = c.ArgInt(i); !ok {
				return r, false
			}
			r.count = cmp.Or(max(r.count, 0), -1) // zero and negative counts mean no limit
		case isWord(arg, "STREAMS") && more > 0:
			names := c.Args[i+1:]
			if len(names)%2 != 0 {
				c.Fail("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
				return r, false
			}
			r.keys, r.ids = names[:len(names)/2], names[len(names)/2:]
			if grouped && r.group == nil {
				c.Fail("ERR Missing GROUP option for XREADGROUP")
				return r, false
			}
			return r, true
		case isWord(arg, "GROUP") && more > 1:
			if !c.checkGroupOption("GROUP") {
				return r, false
			}
			r.group, r.consumer = c.Args[i+1], c.Args[i+2]
			i += 2
		case isWord(arg, "NOACK"):
			if !c.checkGroupOption("NOACK") {
				return r, false
			}
			r.noAck = true
		case c.Level >= redis8Level && isWord(arg, "CLAIM"):
			i++
			if !c.checkGroupOption("CLAIM") || !c.parseClaimIdle(&r, i) {
				return r, false
			}
		default:
			c.Fail(msgSyntax)
			return r, false
		}
	}
	c.Fail(msgSyntax)
	return r, false
}

// checkGroupOption reports whether the command is XREADGROUP. If not, it replies that XREAD does
// not support the option.
func (c *Call) checkGroupOption(option string) bool {
	grouped := c.Spec.Name == "xreadgroup"
	if !grouped {
		c.Fail("ERR The " + option + " option is only supported by XREADGROUP. You called XREAD instead.")
	}
	return grouped
}

// parseClaimIdle parses argument i, the minimum idle time of CLAIM.
func (c *Call) parseClaimIdle(r *streamRead, i int) bool {
	n, ok := value.ParseInt(c.Args[min(i, len(c.Args)-1)])
	switch {
	case !ok:
		c.Fail("ERR min-idle-time is not an integer or out of range")
	case n < 0:
		c.Fail("ERR min-idle-time must be a positive integer")
	default:
		r.claims, r.idle = true, n
		return true
	}
	return false
}

// finishStreamsReply inserts the header for n streams at offset start of the reply.
func (c *Call) finishStreamsReply(start, n int) {
	switch {
	case n == 0:
		c.NullArray()
	case c.Proto < resp.RESP3: // RESP2 has an array of pairs
		c.ArrayFrom(start, n)
	default:
		c.MapFrom(start, n)
	}
}

// beginStreamReply begins the reply for one stream.
func (c *Call) beginStreamReply(key []byte) {
	if c.Proto < resp.RESP3 {
		c.Array(2)
	}
	c.Bulk(key)
}

func cmdXRead(c *Call) {
	r, ok := c.parseStreamRead()
	if !ok {
		return
	}
	streams, after := make([]*value.Stream, len(r.keys)), make([]value.StreamID, len(r.keys))
	for i, key := range r.keys {
		v, ok := view[*value.Stream](c, key)
		if !ok {
			return
		}
		switch id := string(r.ids[i]); {
		case id == "$":
			continue // only entries that are added later
		case id == ">":
			c.Fail("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
			return
		case id == "+" && c.Level >= redis8Level:
			streams[i] = v
			if v != nil { // only the last entry
				after[i], _ = v.Top().Previous()
			}
			continue
		}
		if after[i], ok = parseStreamID(r.ids[i], 0); !ok {
			c.Fail(msgStreamID)
			return
		}
		streams[i] = v
	}
	begin, n := len(c.Out), 0
	for i, v := range streams {
		if v == nil || v.Top().Compare(after[i]) <= 0 || c.TooLarge() {
			continue
		}
		n++
		c.beginStreamReply(r.keys[i])
		start, _ := after[i].Next()
		c.replyEntries(v, start, value.MaxStreamID, r.count, false /* reverse */)
	}
	c.finishStreamsReply(begin, n)
}

// cmdXReadGroup implements XREADGROUP. With the ID > it delivers entries that the group has not
// read yet. With any other ID it delivers the consumer's pending entries after that ID.
func cmdXReadGroup(c *Call) {
	r, ok := c.parseStreamRead()
	if !ok {
		return
	}
	after := make([]value.StreamID, len(r.keys)) // MaxStreamID stands for >
	for i, key := range r.keys {
		v, ok := view[*value.Stream](c, key)
		if !ok {
			return
		}
		g := groupOf(v, r.group)
		if g == nil {
			c.Fail("NOGROUP No such key '" + string(key) + "' or consumer group '" + string(r.group) + "' in XREADGROUP with GROUP option")
			return
		}
		switch id := string(r.ids[i]); {
		case id == "$", id == "+" && c.Level >= redis8Level:
			c.Fail("ERR The " + id + " ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, " +
				"or use the > ID to get new messages. The " + id + " ID would just return an empty result set.")
			return
		case id == ">":
			after[i] = value.MaxStreamID
		default:
			if after[i], ok = parseStreamID(r.ids[i], 0); !ok {
				c.Fail(msgStreamID)
				return
			}
		}
		c.requireDelivery(v, g, &r, after[i] == value.MaxStreamID)
	}
	begin, n := len(c.Out), 0
	for i, key := range r.keys {
		edit(c, key, noEvent, func(v *value.Stream) bool {
			g := v.Group(r.group)
			isNew := after[i] == value.MaxStreamID
			var claimed []value.Pending
			if isNew && r.claims {
				claimed = c.idleEntries(v, g, &r)
			}
			if isNew && len(claimed) == 0 && v.Top().Compare(g.Last) <= 0 {
				return false
			}
			n++
			c.beginStreamReply(key)
			consumer := c.touchConsumer(key, g, r.consumer)
			if isNew {
				c.deliver(v, g, consumer, &r, claimed)
			} else {
				c.deliverAgain(v, g, consumer, after[i], r.count)
			}
			return true
		})
	}
	c.finishStreamsReply(begin, n)
}

// requireDelivery charges in advance for the entries that XREADGROUP delivers from one stream:
// unread entries if isNew is set, and otherwise the consumer's pending entries.
func (c *Call) requireDelivery(v *value.Stream, g *value.StreamGroup, r *streamRead, isNew bool) {
	if !c.meter.hasBudget() {
		return
	}
	n, steps := 0, pendingSteps
	if isNew {
		n = v.Len() - v.RankAfter(g.Last)
	} else if consumer := g.Consumer(r.consumer); consumer != nil {
		n = consumer.Pending()
	}
	if isNew && r.claims {
		n += g.Pending()
	} else if isNew {
		steps = 2 * elementSteps // appending to the pending trees is cheaper than moving
	}
	if r.count > 0 {
		n = int(min(r.count, int64(n)))
	}
	c.requireElements(v, int64(n))
	c.require(n*steps, n*2*elementBytes)
}

// groupOf returns the named group of v, or nil. v may be nil.
func groupOf(v *value.Stream, name []byte) *value.StreamGroup {
	if v == nil {
		return nil
	}
	return v.Group(name)
}

// touchConsumer returns the named consumer and updates its seen time. It creates the consumer if
// necessary.
func (c *Call) touchConsumer(key []byte, g *value.StreamGroup, name []byte) *value.StreamConsumer {
	consumer := g.Consumer(name)
	if consumer == nil {
		consumer = g.AddConsumer(name)
		c.charge(len(g.Consumers()) / 16)
		c.Notify(ClassStream, "xgroup-createconsumer", key)
	}
	consumer.Seen = c.Now
	return consumer
}

// idleEntries returns the pending entries that CLAIM takes, oldest first.
func (c *Call) idleEntries(v *value.Stream, g *value.StreamGroup, r *streamRead) []value.Pending {
	count := g.Pending()
	if r.count > 0 {
		count = int(min(r.count, int64(count)))
	}
	return g.Oldest(count, c.Now-r.idle, func(id value.StreamID) bool {
		c.work++
		return v.Has(id)
	})
}

// deliver replies with the claimed entries, which the consumer takes over, followed by entries that
// the group has not read yet.
func (c *Call) deliver(v *value.Stream, g *value.StreamGroup, consumer *value.StreamConsumer, r *streamRead, claimed []value.Pending) {
	start, _ := g.Last.Next()
	n := int64(v.Len() - v.RankAfter(g.Last))
	if r.count > 0 {
		n = min(n, r.count-int64(len(claimed)))
	}
	c.Array(int(n) + len(claimed))
	for _, p := range claimed {
		v.Each(p.ID, func(e *value.StreamEntry) bool {
			c.replyClaimedEntry(e, max(c.Now-max(p.Delivered, 0), 0), int64(p.Deliveries))
			return false
		})
		p.Delivered = c.Now
		p.Deliveries = min(p.Deliveries+1, math.MaxInt64)
		g.SetPending(consumer, p)
		c.work++
	}
	if n == 0 {
		return
	}
	v.Each(start, func(e *value.StreamEntry) bool {
		if g.Read != value.UnknownRead && !hasGapsFrom(v, e.ID) {
			g.Read++
		} else if v.Added > 0 {
			g.Read = entriesAddedUpTo(v, e.ID)
		}
		g.Last = e.ID
		if r.claims {
			c.replyClaimedEntry(e, 0 /* idle */, 0 /* deliveries */)
		} else {
			c.replyEntry(e)
		}
		if !r.noAck {
			g.SetPending(consumer, value.Pending{ID: e.ID, Delivered: c.Now, Deliveries: 1})
		}
		c.work++
		n--
		return n > 0
	})
}

// replyClaimedEntry replies with an entry, its idle time and its number of earlier deliveries.
func (c *Call) replyClaimedEntry(e *value.StreamEntry, idle, deliveries int64) {
	c.Array(4)
	c.replyIDAndFields(e)
	c.Int(idle)
	c.Int(deliveries)
}

// deliverAgain replies with the consumer's pending entries after the given ID.
func (c *Call) deliverAgain(v *value.Stream, g *value.StreamGroup, consumer *value.StreamConsumer, after value.StreamID, count int64) {
	var ids []value.StreamID
	if start, ok := after.Next(); ok {
		consumer.EachPending(start, func(id value.StreamID) bool {
			ids = append(ids, id)
			return int64(len(ids)) != count
		})
	}
	c.Array(len(ids))
	for _, id := range ids {
		c.work++
		if !c.replyEntryByID(v, id) { // deleted meanwhile
			c.Array(2)
			c.replyStreamID(id)
			c.NullArray()
			continue
		}
		p, _ := g.FindPending(id)
		p.Delivered = c.Now
		p.Deliveries++
		g.SetPending(consumer, p)
	}
}

// replyEntryByID replies with the entry that has the given ID. If there is none, it replies with
// nothing and returns false.
func (c *Call) replyEntryByID(v *value.Stream, id value.StreamID) (found bool) {
	v.Each(id, func(e *value.StreamEntry) bool {
		found = e.ID == id
		if found {
			c.replyEntry(e)
		}
		return false
	})
	return found
}

// hasGapsFrom reports whether an entry at or after id may have been deleted. A group's number of
// entries read then cannot be found by counting.
func hasGapsFrom(v *value.Stream, id value.StreamID) bool {
	return v.Len() > 0 && !v.MaxDeleted.IsZero() && v.First().Compare(v.MaxDeleted) <= 0 && id.Compare(v.MaxDeleted) <= 0
}

// entriesAddedUpTo returns how many entries were ever added up to and including id. It returns
// value.UnknownRead if that cannot be determined, for example because of deleted entries.
func entriesAddedUpTo(v *value.Stream, id value.StreamID) int64 {
	comparedWithLast := id.Compare(v.Last)
	switch {
	case v.Added == 0:
		return 0
	case v.Len() == 0 && comparedWithLast <= 0, comparedWithLast == 0:
		return int64(v.Added)
	case comparedWithLast > 0:
		return value.UnknownRead
	}
	// Without deletions after the first entry, the position of that entry is known, and so is the
	// position just before it.
	if first := v.First(); v.MaxDeleted.IsZero() || v.MaxDeleted.Compare(first) < 0 {
		switch before := int64(v.Added) - int64(v.Len()); id.Compare(first) {
		case -1:
			return before
		case 0:
			return before + 1
		}
	}
	return value.UnknownRead
}

// groupLag returns how many entries a group has yet to read. ok is false if that is unknown.
func groupLag(v *value.Stream, g *value.StreamGroup) (n int64, ok bool) {
	read := g.Read
	switch {
	case v.Added == 0:
		return 0, true
	case read == value.UnknownRead || hasGapsFrom(v, g.Last):
		read = entriesAddedUpTo(v, g.Last)
		if read == value.UnknownRead {
			return 0, false
		}
	}
	return int64(v.Added) - read, true
}

// noLimit is a count that no reply reaches.
const noLimit = math.MaxInt64
