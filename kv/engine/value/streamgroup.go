package value

import (
	"slices"
	"strings"

	"pingd/kv/engine/ranktree"
)

// StreamGroup is a consumer group. Its methods keep the size of its stream up to date.
type StreamGroup struct {
	Name string
	Last StreamID // the last ID delivered to the group
	Read int64    // number of entries read, or UnknownRead

	stream     *Stream
	pending    ranktree.Tree[Pending]
	byDelivery *ranktree.Tree[delivery] // the pending entries by delivery time; nil until first used
	consumers  []*StreamConsumer        // sorted by name
}

// UnknownRead is the value of StreamGroup.Read when the number is unknown, for example after XGROUP
// SETID.
const UnknownRead = -1

// StreamConsumer is a consumer of a group.
type StreamConsumer struct {
	Seen int64 // time of its last command, unix ms

	name    *string // shared with clones and with the consumer's pending entries
	pending ranktree.Tree[StreamID]
}

// Name returns the consumer's name.
func (c *StreamConsumer) Name() string { return *c.name }

// Pending is an entry that was delivered to a consumer and is not acknowledged.
type Pending struct {
	ID         StreamID
	Delivered  int64 // time of the last delivery, unix ms
	Deliveries uint64

	consumer *string // nil if the entry was released: XNACK has taken it from its consumer
}

// Consumer returns the name of the consumer, "" if the entry was released.
func (p Pending) Consumer() string {
	if p.consumer == nil {
		return ""
	}
	return *p.consumer
}

// Released reports whether the entry has no consumer.
func (p Pending) Released() bool { return p.consumer == nil }

// Count implements ranktree.Item.
func (p Pending) Count() int { return 1 }

// Size implements ranktree.Item.
func (p Pending) Size() int { return 40 }

func (p Pending) id() StreamID { return p.ID }

// Approximate bytes of the parts of a group.
const (
	groupOverhead    = 136
	consumerOverhead = 72
	pendingOverhead  = 40 + streamIDSize + 24 // in both trees, with their nodes
)

// clone returns a copy that belongs to another stream.
func (g *StreamGroup) clone(stream *Stream) *StreamGroup {
	c := *g
	c.stream, c.pending = stream, g.pending.Clone()
	if g.byDelivery != nil {
		index := g.byDelivery.Clone()
		c.byDelivery = &index
	}
	c.consumers = make([]*StreamConsumer, len(g.consumers))
	for i, consumer := range g.consumers {
		c.consumers[i] = &StreamConsumer{Seen: consumer.Seen, name: consumer.name, pending: consumer.pending.Clone()}
	}
	return &c
}

// accountGroupItems records that count groups, consumers or pending entries were added, each of the
// given size. count is negative for a removal.
func (v *Stream) accountGroupItems(count, size int) {
	v.groupItems += count
	v.groupBytes += count * size
}

// Groups returns the groups in the order of their names. The slice must not be changed.
func (v *Stream) Groups() []*StreamGroup { return v.groups }

func (v *Stream) findGroup(name string) (int, bool) {
	return slices.BinarySearchFunc(v.groups, name, func(g *StreamGroup, name string) int { return strings.Compare(g.Name, name) })
}

// Group returns the group with the name, or nil.
func (v *Stream) Group(name []byte) *StreamGroup {
	if i, ok := v.findGroup(string(name)); ok {
		return v.groups[i]
	}
	return nil
}

// AddGroup adds a group. It returns nil if the name is taken.
func (v *Stream) AddGroup(name []byte) *StreamGroup {
	i, ok := v.findGroup(string(name))
	if ok {
		return nil
	}
	g := &StreamGroup{Name: string(name), Read: UnknownRead, stream: v}
	v.groups = slices.Insert(v.groups, i, g)
	v.accountGroupItems(1, groupOverhead+len(name))
	return g
}

// DeleteGroup removes a group and reports whether it existed.
func (v *Stream) DeleteGroup(name []byte) bool {
	i, ok := v.findGroup(string(name))
	if !ok {
		return false
	}
	g := v.groups[i]
	v.accountGroupItems(-g.pending.Count(), pendingOverhead)
	v.released -= g.Released()
	for _, c := range g.consumers {
		v.accountGroupItems(-1, consumerOverhead+len(*c.name))
	}
	v.accountGroupItems(-1, groupOverhead+len(name))
	v.groups = slices.Delete(v.groups, i, i+1)
	return true
}

// Consumers returns the consumers in the order of their names. The slice must not be changed.
func (g *StreamGroup) Consumers() []*StreamConsumer { return g.consumers }

func (g *StreamGroup) findConsumer(name string) (int, bool) {
	return slices.BinarySearchFunc(g.consumers, name, func(c *StreamConsumer, name string) int { return strings.Compare(*c.name, name) })
}

// Consumer returns the consumer with the name, or nil.
func (g *StreamGroup) Consumer(name []byte) *StreamConsumer {
	if i, ok := g.findConsumer(string(name)); ok {
		return g.consumers[i]
	}
	return nil
}

// AddConsumer adds a consumer. It returns nil if the name is taken.
func (g *StreamGroup) AddConsumer(name []byte) *StreamConsumer {
	i, ok := g.findConsumer(string(name))
	if ok {
		return nil
	}
	text := string(name)
	c := &StreamConsumer{name: &text}
	g.consumers = slices.Insert(g.consumers, i, c)
	g.stream.accountGroupItems(1, consumerOverhead+len(name))
	return c
}

// DeleteConsumer removes a consumer and its pending entries, and returns the number of those
// entries. ok is false if the consumer does not exist.
func (g *StreamGroup) DeleteConsumer(name []byte) (pending int, ok bool) {
	i, ok := g.findConsumer(string(name))
	if !ok {
		return 0, false
	}
	c := g.consumers[i]
	c.EachPending(StreamID{}, func(id StreamID) bool {
		pos, _ := seekID(&g.pending, id)
		g.updateDeliveryIndex(pos, nil /* removed */)
		g.pending.Delete(pos, pos+1)
		return true
	})
	g.stream.accountGroupItems(-c.Pending(), pendingOverhead)
	g.stream.accountGroupItems(-1, consumerOverhead+len(name))
	g.consumers = slices.Delete(g.consumers, i, i+1)
	return c.Pending(), true
}

// seekID returns the position of the first item whose ID is at least id, and whether that item has
// exactly this ID.
func seekID[T interface {
	ranktree.Item
	id() StreamID
}](t *ranktree.Tree[T], id StreamID) (pos int, has bool) {
	pos = t.Search(func(item T) bool { return item.id().Compare(id) >= 0 })
	if pos < t.Count() {
		item, _ := t.Find(pos)
		has = item.id() == id
	}
	return pos, has
}

// Pending returns the number of entries that are not acknowledged.
func (g *StreamGroup) Pending() int { return g.pending.Count() }

// FindPending returns the pending entry with the given ID, if there is one.
func (g *StreamGroup) FindPending(id StreamID) (p Pending, ok bool) {
	pos, ok := seekID(&g.pending, id)
	if ok {
		p, _ = g.pending.Find(pos)
	}
	return p, ok
}

// EachPending calls fn for the pending entries from an ID on, until it returns false.
func (g *StreamGroup) EachPending(from StreamID, fn func(Pending) bool) {
	pos, _ := seekID(&g.pending, from)
	g.pending.Ascend(pos, func(p Pending, _ int) bool { return fn(p) })
}

// LastPending returns the greatest pending ID.
func (g *StreamGroup) LastPending() StreamID {
	p, _ := g.pending.Find(g.pending.Count() - 1)
	return p.ID
}

// SetPending adds or updates a pending entry and assigns it to consumer c. The entry may have
// belonged to another consumer.
func (g *StreamGroup) SetPending(c *StreamConsumer, p Pending) {
	p.consumer = c.name
	if g.putPending(p) {
		pos, _ := seekID(&c.pending, p.ID)
		c.pending.Insert(pos, p.ID)
	}
}

// putPending adds or replaces a pending entry, and reports whether it is new to its consumer.
func (g *StreamGroup) putPending(p Pending) bool {
	pos, has := seekID(&g.pending, p.ID)
	if !has {
		g.updateDeliveryIndex(-1 /* inserted */, &p)
		g.pending.Insert(pos, p)
		g.stream.accountGroupItems(1, pendingOverhead)
		return true
	}
	old, _ := g.pending.Find(pos)
	g.updateDeliveryIndex(pos, &p)
	g.pending.Replace(pos, p)
	if old.consumer == p.consumer {
		return false
	}
	g.unassign(old)
	return true
}

// unassign removes a pending entry from its consumer, or from the count of released entries.
func (g *StreamGroup) unassign(p Pending) {
	if p.consumer == nil {
		g.stream.released--
	} else {
		g.Consumer([]byte(*p.consumer)).removePending(p.ID)
	}
}

// Acknowledge removes a pending entry and reports whether it existed.
func (g *StreamGroup) Acknowledge(id StreamID) bool {
	pos, has := seekID(&g.pending, id)
	if has {
		p, _ := g.pending.Find(pos)
		g.updateDeliveryIndex(pos, nil /* removed */)
		g.pending.Delete(pos, pos+1)
		g.unassign(p)
		g.stream.accountGroupItems(-1, pendingOverhead)
	}
	return has
}

// Pending returns the number of entries that the consumer has not acknowledged.
func (c *StreamConsumer) Pending() int { return c.pending.Count() }

// EachPending calls fn for the consumer's pending IDs, starting at from, until fn returns false.
func (c *StreamConsumer) EachPending(from StreamID, fn func(StreamID) bool) {
	pos, _ := seekID(&c.pending, from)
	c.pending.Ascend(pos, func(id StreamID, _ int) bool { return fn(id) })
}

func (c *StreamConsumer) removePending(id StreamID) {
	pos, _ := seekID(&c.pending, id)
	c.pending.Delete(pos, pos+1)
}

// IsUnread reports whether any group has yet to read the entry.
func (v *Stream) IsUnread(id StreamID) bool {
	return slices.ContainsFunc(v.groups, func(g *StreamGroup) bool { return id.Compare(g.Last) > 0 })
}

// IsPending reports whether any group has yet to acknowledge the entry.
func (v *Stream) IsPending(id StreamID) bool {
	return slices.ContainsFunc(v.groups, func(g *StreamGroup) bool {
		_, has := g.FindPending(id)
		return has
	})
}

// Acknowledge acknowledges an entry in all groups, and reports whether it was pending in any of
// them.
func (v *Stream) Acknowledge(id StreamID) (found bool) {
	for _, g := range v.groups {
		found = g.Acknowledge(id) || found
	}
	return found
}
