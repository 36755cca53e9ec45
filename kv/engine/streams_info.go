package engine

import (
	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

var streamInfoCommands = commandFuncs{
	"xgroup|help":     func(c *Call) { c.Help("XGROUP", groupHelp...) },
	"xinfo|consumers": cmdXInfoConsumers,
	"xinfo|groups":    cmdXInfoGroups,
	"xinfo|help":      func(c *Call) { c.Help("XINFO", infoHelp...) },
	"xinfo|stream":    cmdXInfoStream,
}

var groupHelp = []string{
	"CREATE <key> <groupname> <id|$> [MKSTREAM] [ENTRIESREAD <n>]",
	"    Create a group that reads from an ID on; MKSTREAM creates the stream too.",
	"CREATECONSUMER <key> <groupname> <consumer>",
	"    Create a consumer.",
	"DELCONSUMER <key> <groupname> <consumer>",
	"    Remove a consumer with its pending entries.",
	"DESTROY <key> <groupname>",
	"    Remove a group.",
	"SETID <key> <groupname> <id|$> [ENTRIESREAD <n>]",
	"    Let a group read from another ID on.",
}

var infoHelp = []string{
	"CONSUMERS <key> <groupname>",
	"    Show the consumers of a group.",
	"GROUPS <key>",
	"    Show the groups of a stream.",
	"STREAM <key> [FULL [COUNT <count>]]",
	"    Show a stream, with FULL its entries, groups and consumers too.",
}

// viewInfoStream returns the stream of an XINFO subcommand. If there is none, it replies with an
// error and returns nil.
func (c *Call) viewInfoStream() *value.Stream {
	v, ok := view[*value.Stream](c, c.Args[2])
	if ok && v == nil {
		c.Fail(msgNoKey)
	}
	return v
}

// replyNamedInt replies with a name and a number, as one pair of a map.
func (c *Call) replyNamedInt(name string, n int64) {
	c.BulkString(name)
	c.Int(n)
}

func (c *Call) replyNamedID(name string, id value.StreamID) {
	c.BulkString(name)
	c.replyStreamID(id)
}

// replyNamedIntOrNull is like replyNamedInt, but replies with null if the number is not known.
func (c *Call) replyNamedIntOrNull(name string, n int64, known bool) {
	c.BulkString(name)
	if known {
		c.Int(n)
	} else {
		c.Null()
	}
}

func cmdXInfoConsumers(c *Call) {
	v := c.viewInfoStream()
	if v == nil {
		return
	}
	g := v.Group(c.Args[3])
	if g == nil {
		c.failNoGroup(c.Args[2], c.Args[3])
		return
	}
	c.Array(len(g.Consumers()))
	for _, consumer := range g.Consumers() {
		c.Map(3)
		c.BulkString("name")
		c.BulkString(consumer.Name())
		c.replyNamedInt("pending", int64(consumer.Pending()))
		c.replyNamedInt("idle", max(c.Now-consumer.Seen, 0))
	}
}

func cmdXInfoGroups(c *Call) {
	v := c.viewInfoStream()
	if v == nil {
		return
	}
	c.Array(len(v.Groups()))
	for _, g := range v.Groups() {
		c.Map(6)
		c.BulkString("name")
		c.BulkString(g.Name)
		c.replyNamedInt("consumers", int64(len(g.Consumers())))
		c.replyNamedInt("pending", int64(g.Pending()))
		c.replyNamedID("last-delivered-id", g.Last)
		c.replyGroupProgress(v, g)
	}
}

// replyGroupProgress replies with the pairs entries-read and lag.
func (c *Call) replyGroupProgress(v *value.Stream, g *value.StreamGroup) {
	c.replyNamedIntOrNull("entries-read", g.Read, g.Read != value.UnknownRead)
	n, known := groupLag(v, g)
	c.replyNamedIntOrNull("lag", n, known)
}

// cmdXInfoStream implements XINFO STREAM key [FULL [COUNT n]].
func cmdXInfoStream(c *Call) {
	v := c.viewInfoStream()
	if v == nil {
		return
	}
	full, count := len(c.Args) > 3, int64(10) // a negative COUNT keeps the default, and 0 means no limit
	if full {
		validLength := len(c.Args) == 4 || (len(c.Args) == 6 && isWord(c.Args[4], "COUNT"))
		if !isWord(c.Args[3], "FULL") || !validLength {
			c.Fail(resp.MsgBadSubcommand("xinfo", c.Args[1]))
			return
		}
		if len(c.Args) == 6 {
			n, ok := c.ArgInt(5)
			if !ok {
				return
			}
			if n == 0 {
				n = noLimit
			}
			if n > 0 {
				count = n
			}
		}
	}
	if full {
		c.Map(9)
	} else {
		c.Map(10)
	}
	c.replyNamedInt("length", int64(v.Len()))
	// There is no radix tree here. Report about the numbers that Redis would have.
	nodes := (int64(v.Len()) + trimBlock - 1) / trimBlock
	c.replyNamedInt("radix-tree-keys", nodes)
	c.replyNamedInt("radix-tree-nodes", nodes+1)
	c.replyNamedID("last-generated-id", v.Last)
	c.replyNamedID("max-deleted-entry-id", v.MaxDeleted)
	c.replyNamedInt("entries-added", int64(v.Added))
	c.replyNamedID("recorded-first-entry-id", v.First())
	if full {
		c.BulkString("entries")
		c.replyEntries(v, value.StreamID{}, value.MaxStreamID, count, false /* reverse */)
		c.BulkString("groups")
		c.Array(len(v.Groups()))
		for _, g := range v.Groups() {
			c.replyFullGroup(v, g, count)
		}
		return
	}
	c.replyNamedInt("groups", int64(len(v.Groups())))
	c.replyNamedEntry("first-entry", v, v.First())
	c.replyNamedEntry("last-entry", v, v.Top())
}

func (c *Call) replyNamedEntry(name string, v *value.Stream, id value.StreamID) {
	c.BulkString(name)
	if !c.replyEntryByID(v, id) {
		c.Null()
	}
}

// replyFullGroup replies with one group of XINFO STREAM FULL. count limits each list of pending
// entries, which Redis calls the PEL.
func (c *Call) replyFullGroup(v *value.Stream, g *value.StreamGroup, count int64) {
	c.Map(7)
	c.BulkString("name")
	c.BulkString(g.Name)
	c.replyNamedID("last-delivered-id", g.Last)
	c.replyGroupProgress(v, g)
	c.replyNamedInt("pel-count", int64(g.Pending()))
	c.BulkString("pending")
	n := min(count, int64(g.Pending()))
	c.Array(int(n))
	g.EachPending(value.StreamID{}, func(p value.Pending) bool {
		n--
		if n < 0 {
			return false
		}
		c.Array(4)
		c.replyStreamID(p.ID)
		c.BulkString(p.Consumer())
		c.Int(max(p.Delivered, 0))
		c.Int(int64(p.Deliveries))
		return true
	})
	c.BulkString("consumers")
	c.Array(len(g.Consumers()))
	for _, consumer := range g.Consumers() {
		c.Map(4)
		c.BulkString("name")
		c.BulkString(consumer.Name())
		c.replyNamedInt("seen-time", consumer.Seen)
		c.replyNamedInt("pel-count", int64(consumer.Pending()))
		c.BulkString("pending")
		n := min(count, int64(consumer.Pending()))
		c.Array(int(n))
		consumer.EachPending(value.StreamID{}, func(id value.StreamID) bool {
			n--
			if n < 0 {
				return false
			}
			p, _ := g.FindPending(id)
			c.Array(3)
			c.replyStreamID(id)
			c.Int(p.Delivered)
			c.Int(int64(p.Deliveries))
			return true
		})
	}
}
