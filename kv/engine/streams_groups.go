package engine

import (
	"slices"
	"strconv"

	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// streamGroupCommands manage consumer groups. A group g has delivered the entries up to the ID
// g.Last, and g.Read counts them. A delivered entry is pending until its consumer acknowledges it.
// The charges of len/16 pay for inserting into, or deleting from, the sorted list of groups or
// consumers.
var streamGroupCommands = commandFuncs{
	"xack":                  cmdXAck,
	"xautoclaim":            cmdXAutoClaim,
	"xclaim":                cmdXClaim,
	"xgroup|create":         cmdXGroupCreate,
	"xgroup|createconsumer": cmdXGroupCreateConsumer,
	"xgroup|delconsumer":    cmdXGroupDelConsumer,
	"xgroup|destroy":        cmdXGroupDestroy,
	"xgroup|setid":          cmdXGroupSetID,
	"xnack":                 cmdXNack,
	"xpending":              cmdXPending,
}

// parseGroupOptions parses the options of XGROUP CREATE and SETID from argument 5 on. read is the
// value of ENTRIESREAD, and create is set by MKSTREAM.
func (c *Call) parseGroupOptions() (read int64, create, ok bool) {
	read = value.UnknownRead
	for i := 5; i < len(c.Args); i++ {
		switch {
		case isWord(c.Args[i], "MKSTREAM") && c.Spec.Name == "xgroup|create":
			create = true
		case isWord(c.Args[i], "ENTRIESREAD") && i+1 < len(c.Args):
			i++
			if read, ok = c.ArgInt(i); !ok {
				return 0, false, false
			}
			if read < 0 && read != value.UnknownRead {
				c.Fail("ERR value for ENTRIESREAD must be positive or -1")
				return 0, false, false
			}
		default:
			c.Fail(resp.MsgBadSubcommand("xgroup", c.Args[1]))
			return 0, false, false
		}
	}
	return read, create, true
}

// argGroupID parses argument 4, the ID after which a group starts reading. $ is the stream's last
// ID. v may be nil.
func (c *Call) argGroupID(v *value.Stream) (id value.StreamID, ok bool) {
	switch arg := string(c.Args[4]); {
	case arg == "$" && v != nil:
		return v.Last, true
	case arg == "$":
		return id, true
	case (arg == "-" || arg == "+") && c.Spec.Name == "xgroup|setid":
		return c.parseIDBound(c.Args[4], "", 0, nil) // "-" and "+" need none of the other parameters
	}
	return c.argStreamID(4)
}

// requireGroupStream returns the stream of an XGROUP subcommand. It replies with an error if there
// is none.
func (c *Call) requireGroupStream() (v *value.Stream, ok bool) {
	v, ok = view[*value.Stream](c, c.Args[2])
	if ok && v == nil {
		c.Fail("ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM " +
			"option to create an empty stream automatically.")
	}
	return v, v != nil
}

// requireGroup reports whether the stream and the group of an XGROUP subcommand exist. It replies
// with an error if not.
func (c *Call) requireGroup() bool {
	v, ok := c.requireGroupStream()
	if ok && v.Group(c.Args[3]) == nil {
		c.failNoGroup(c.Args[2], c.Args[3])
		return false
	}
	return ok
}

func (c *Call) failNoGroup(key, group []byte) {
	c.Fail("NOGROUP No such consumer group '" + string(group) + "' for key name '" + string(key) + "'")
}

// cmdXGroupCreate implements XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD n].
func cmdXGroupCreate(c *Call) {
	read, create, ok := c.parseGroupOptions()
	if !ok {
		return
	}
	v, ok := view[*value.Stream](c, c.Args[2])
	if !ok {
		return
	}
	if v == nil && !create {
		c.requireGroupStream() // replies with the error
		return
	}
	id, ok := c.argGroupID(v)
	if !ok {
		return
	}
	editOrCreate(c, c.Args[2], "xgroup-create", func(v *value.Stream) bool {
		c.charge(len(v.Groups()) / 16)
		g := v.AddGroup(c.Args[3])
		if g == nil {
			c.Fail("BUSYGROUP Consumer Group name already exists")
			return false
		}
		g.Last, g.Read = id, read
		c.OK()
		return true
	})
}

// cmdXGroupSetID implements XGROUP SETID key group id|$ [ENTRIESREAD n].
func cmdXGroupSetID(c *Call) {
	read, _, ok := c.parseGroupOptions()
	if !ok || !c.requireGroup() {
		return
	}
	v, _ := view[*value.Stream](c, c.Args[2])
	id, ok := c.argGroupID(v)
	if !ok {
		return
	}
	edit(c, c.Args[2], "xgroup-setid", func(v *value.Stream) bool {
		g := v.Group(c.Args[3])
		g.Last, g.Read = id, read
		return true
	})
	c.OK()
}

func cmdXGroupDestroy(c *Call) {
	if _, ok := c.requireGroupStream(); ok {
		edit(c, c.Args[2], "xgroup-destroy", func(v *value.Stream) bool {
			c.charge(len(v.Groups()) / 16)
			removed := v.DeleteGroup(c.Args[3])
			c.replyBool(removed)
			return removed
		})
	}
}

func cmdXGroupCreateConsumer(c *Call) {
	if c.requireGroup() {
		edit(c, c.Args[2], "xgroup-createconsumer", func(v *value.Stream) bool {
			c.charge(len(v.Group(c.Args[3]).Consumers()) / 16)
			consumer := v.Group(c.Args[3]).AddConsumer(c.Args[4])
			if consumer != nil {
				consumer.Seen = c.Now
			}
			c.replyBool(consumer != nil)
			return consumer != nil
		})
	}
}

func cmdXGroupDelConsumer(c *Call) {
	if c.requireGroup() {
		edit(c, c.Args[2], "xgroup-delconsumer", func(v *value.Stream) bool {
			pending, removed := v.Group(c.Args[3]).DeleteConsumer(c.Args[4])
			c.work += pending
			c.charge(pending*pendingSteps/4 + len(v.Group(c.Args[3]).Consumers())/16)
			c.Int(int64(pending))
			return removed
		})
	}
}

// cmdXAck implements XACK key group id [id ...].
func cmdXAck(c *Call) {
	v, ok := view[*value.Stream](c, c.Args[1])
	if groupOf(v, c.Args[2]) == nil {
		if ok {
			c.Int(0)
		}
		return
	}
	ids, ok := c.argStreamIDs(3)
	if !ok {
		return
	}
	n := 0
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		g := v.Group(c.Args[2])
		for _, id := range ids {
			if g.Acknowledge(id) {
				n++
			}
		}
		return n > 0
	})
	c.Int(int64(n))
}

// viewGroup returns the group that XCLAIM, XAUTOCLAIM, XPENDING or XNACK names. If there is none,
// it replies with an error and returns nil.
func (c *Call) viewGroup() *value.StreamGroup {
	v, ok := view[*value.Stream](c, c.Args[1])
	g := groupOf(v, c.Args[2])
	if ok && g == nil {
		c.Fail("NOGROUP No such key '" + string(c.Args[1]) + "' or consumer group '" + string(c.Args[2]) + "'")
	}
	return g
}

// argIntOrFail is like ArgInt with a custom error reply.
func (c *Call) argIntOrFail(i int, errText string) (int64, bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok {
		c.Fail(errText)
	}
	return n, ok
}

// claimOptions holds the options of XCLAIM or XAUTOCLAIM.
type claimOptions struct {
	idle      int64 // minimum time since the last delivery, in milliseconds
	delivered int64 // the new delivery time
	count     int64 // the new delivery count, or -1 to increment it
	force     bool  // also claim entries that are not pending
	justID    bool
	last      value.StreamID // LASTID
}

// cmdXClaim implements XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-ms]
// [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID id].
func cmdXClaim(c *Call) {
	if c.viewGroup() == nil {
		return
	}
	o := claimOptions{delivered: c.Now, count: -1}
	var ok bool
	if o.idle, ok = c.argIntOrFail(4, "ERR Invalid min-idle-time argument for XCLAIM"); !ok {
		return
	}
	optionsAt := 5 // the IDs begin at argument 5, and the options follow them
	for ; optionsAt < len(c.Args); optionsAt++ {
		if _, ok := parseStreamID(c.Args[optionsAt], 0); !ok {
			break
		}
	}
	if !c.parseClaim(&o, optionsAt) {
		return
	}
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		c.requireElements(v, int64(optionsAt-5))
		g := v.Group(c.Args[2])
		if o.last.Compare(g.Last) > 0 {
			g.Last = o.last
		}
		start, n := len(c.Out), 0
		for _, arg := range c.Args[5:optionsAt] {
			id, _ := parseStreamID(arg, 0)
			p, pending := g.FindPending(id)
			switch {
			case !v.Has(id):
				g.Acknowledge(id) // the entry was deleted, so it is no longer pending
			case pending && c.isIdle(p, o.idle), !pending && o.force:
				c.claimEntry(v, g, id, &o)
				n++
			}
		}
		c.ArrayFrom(start, n)
		return true
	})
}

// isIdle reports whether an entry was last delivered at least minIdle milliseconds ago.
func (c *Call) isIdle(p value.Pending, minIdle int64) bool {
	return minIdle <= 0 || c.Now-p.Delivered >= minIdle
}

// parseClaim parses the options of XCLAIM from argument i on.
func (c *Call) parseClaim(o *claimOptions, i int) (ok bool) {
	for ; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch arg := c.Args[i]; {
		case isWord(arg, "FORCE"):
			o.force = true
		case isWord(arg, "JUSTID"):
			o.justID = true
		case isWord(arg, "IDLE") && more:
			i++
			if o.delivered, ok = c.argIntOrFail(i, "ERR Invalid IDLE option argument for XCLAIM"); !ok {
				return false
			}
			o.delivered = c.Now - o.delivered
		case isWord(arg, "TIME") && more:
			i++
			if o.delivered, ok = c.argIntOrFail(i, "ERR Invalid TIME option argument for XCLAIM"); !ok {
				return false
			}
		case isWord(arg, "RETRYCOUNT") && more:
			i++
			if o.count, ok = c.argIntOrFail(i, "ERR Invalid RETRYCOUNT option argument for XCLAIM"); !ok {
				return false
			}
		case isWord(arg, "LASTID") && more:
			i++
			if o.last, ok = c.argStreamID(i); !ok {
				return false
			}
		default:
			c.Fail("ERR Unrecognized XCLAIM option '" + string(arg) + "'")
			return false
		}
	}
	if o.delivered < 0 || o.delivered > c.Now {
		o.delivered = c.Now
	}
	return true
}

// claimEntry assigns an entry to the consumer that the command names, and replies with the entry.
func (c *Call) claimEntry(v *value.Stream, g *value.StreamGroup, id value.StreamID, o *claimOptions) {
	c.charge(pendingSteps)
	consumer := c.touchConsumer(c.Args[1], g, c.Args[3])
	p, pending := g.FindPending(id)
	p.ID, p.Delivered = id, o.delivered
	if !pending {
		p.Deliveries = 1
	}
	switch {
	case o.count >= 0:
		p.Deliveries = uint64(o.count)
	case !o.justID:
		p.Deliveries++
	}
	g.SetPending(consumer, p)
	if o.justID {
		c.replyStreamID(id)
	} else {
		c.replyEntryByID(v, id)
	}
}

// cmdXAutoClaim implements XAUTOCLAIM key group consumer min-idle-time start [COUNT n] [JUSTID].
func cmdXAutoClaim(c *Call) {
	o := claimOptions{delivered: c.Now, count: -1}
	var ok bool
	if o.idle, ok = c.argIntOrFail(4, "ERR Invalid min-idle-time argument for XAUTOCLAIM"); !ok {
		return
	}
	start, ok := c.parseIDBound(c.Args[5], "start", 0, value.StreamID.Next)
	if !ok {
		return
	}
	count := int64(100)
	for i := 6; i < len(c.Args); i++ {
		switch {
		case isWord(c.Args[i], "JUSTID"):
			o.justID = true
		case isWord(c.Args[i], "COUNT") && i+1 < len(c.Args):
			i++
			if count, ok = value.ParseInt(c.Args[i]); !ok || count < 1 || count > noLimit/16 { // as in Redis; count*10 cannot overflow
				c.Fail("ERR COUNT must be > 0")
				return
			}
		default:
			c.Fail(msgSyntax)
			return
		}
	}
	if c.viewGroup() == nil {
		return
	}
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		c.autoClaim(v, start, count, &o)
		return true
	})
}

// autoClaim claims up to count entries. Like Redis, it examines at most ten times that many. It
// replies with the ID at which the next call continues, the claimed entries, and the IDs of pending
// entries that no longer exist.
func (c *Call) autoClaim(v *value.Stream, start value.StreamID, count int64, o *claimOptions) {
	g := v.Group(c.Args[2])
	left, attempts := count, count*10
	var found, deleted []value.StreamID
	next := value.StreamID{}
	g.EachPending(start, func(p value.Pending) bool {
		if attempts == 0 || left == 0 {
			next = p.ID
			return false
		}
		attempts--
		c.work++
		c.charge(4 * elementSteps)
		switch {
		case !v.Has(p.ID):
			deleted = append(deleted, p.ID)
			left--
		case c.isIdle(p, o.idle):
			found = append(found, p.ID)
			left--
		}
		return true
	})
	c.Array(3)
	c.replyStreamID(next)
	c.Array(len(found))
	for _, id := range found {
		c.claimEntry(v, g, id, o)
	}
	c.Array(len(deleted))
	for _, id := range deleted {
		g.Acknowledge(id)
		c.replyStreamID(id)
	}
}

// cmdXPending implements XPENDING key group [[IDLE ms] start end count [consumer]].
func cmdXPending(c *Call) {
	if n := len(c.Args); n != 3 && (n < 6 || n > 9) {
		c.Fail(msgSyntax)
		return
	}
	if len(c.Args) > 3 {
		replyPending(c)
	} else if g := c.viewGroup(); g != nil {
		replyPendingSummary(c, g)
	}
}

// replyPendingSummary implements XPENDING without a range.
func replyPendingSummary(c *Call, g *value.StreamGroup) {
	c.Array(4)
	c.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		c.Null()
		c.Null()
		c.NullArray()
		return
	}
	g.EachPending(value.StreamID{}, func(p value.Pending) bool {
		c.replyStreamID(p.ID)
		return false
	})
	c.replyStreamID(g.LastPending())
	c.charge(len(g.Consumers()))
	busy := slices.DeleteFunc(slices.Clone(g.Consumers()), func(consumer *value.StreamConsumer) bool { return consumer.Pending() == 0 })
	c.Array(len(busy))
	for _, consumer := range busy {
		c.Array(2)
		c.BulkString(consumer.Name())
		c.BulkString(strconv.Itoa(consumer.Pending()))
	}
}

// replyPending implements XPENDING with a range.
func replyPending(c *Call) {
	at, idle, ok := 3, int64(0), true // at is the index of the argument start
	if isWord(c.Args[3], "IDLE") {
		if idle, ok = c.ArgInt(4); !ok {
			return
		}
		if len(c.Args) < 8 {
			c.Fail(msgSyntax)
			return
		}
		at = 5
	}
	count, ok := c.ArgInt(at + 2)
	if !ok {
		return
	}
	start, end, ok := c.parseIDRange(c.Args[at], c.Args[at+1])
	if !ok {
		return
	}
	g := c.viewGroup()
	if g == nil {
		return
	}
	from, n := len(c.Out), int64(0)
	reply := func(p value.Pending) bool {
		c.work++
		if p.ID.Compare(end) > 0 || n >= count || c.TooLarge() {
			return false
		}
		if c.isIdle(p, idle) {
			n++
			c.Array(4)
			c.replyStreamID(p.ID)
			c.BulkString(p.Consumer())
			if p.Released() { // XNACK has taken the entry from its consumer
				c.Int(-1)
			} else {
				c.Int(max(c.Now-p.Delivered, 0))
			}
			c.Int(int64(p.Deliveries))
		}
		return true
	}
	if at+3 == len(c.Args) { // no consumer was named
		g.EachPending(start, reply)
	} else if consumer := g.Consumer(c.Args[at+3]); consumer != nil {
		consumer.EachPending(start, func(id value.StreamID) bool {
			p, _ := g.FindPending(id)
			return reply(p)
		})
	}
	c.ArrayFrom(from, int(n))
}
