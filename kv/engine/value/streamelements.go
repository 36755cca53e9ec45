package value

import (
	"encoding/binary"

	"pingd/kv/rdb"
)

// This file converts a stream to and from the elements that package rdb defines. The state comes
// first, then the entries, then each group with its consumers and pending entries, and finally the
// idempotent producers.
//
// An element is a pair (a, b). a is a tag byte, followed by the ID of an entry or by
// length-prefixed names, such as a group and a consumer. b has the fields of an entry, or else a
// list of varints.

// Elements implements Value. Even an empty stream has one element, its state. Unlike other
// containers, an empty stream can be the value of a key.
func (v *Stream) Elements() int {
	n := 1 + v.Len() + v.groupItems + v.Producers.byAge.Count()
	if v.Producers.hasCustomLimits() {
		n++
	}
	return n
}

// EachElement implements Value.
func (v *Stream) EachElement(fn func(a, b []byte) bool) {
	var a, b []byte
	emit := func(kind byte, names ...string) bool {
		a = append(a[:0], kind)
		for _, name := range names {
			a = AppendBytes(a, []byte(name))
		}
		return fn(a, b)
	}
	setNumbers := func(list ...uint64) {
		b = b[:0]
		for _, n := range list {
			b = binary.AppendUvarint(b, n)
		}
	}
	setNumbers(uint64(v.Len()), uint64(len(v.groups)), v.Last.MS, v.Last.Seq, v.MaxDeleted.MS, v.MaxDeleted.Seq, v.Added)
	if !emit(rdb.StreamState) {
		return
	}
	more := true
	v.Each(StreamID{}, func(e *StreamEntry) bool {
		a, b = e.ID.append(append(a[:0], rdb.StreamEntry)), b[:0]
		e.EachField(func(name, value []byte) { b = AppendBytes(AppendBytes(b, name), value) })
		more = fn(a, b)
		return more
	})
	for _, g := range v.groups {
		setNumbers(g.Last.MS, g.Last.Seq, uint64(g.Read+1)) // UnknownRead is stored as 0
		if !more || !emit(rdb.StreamGroup, g.Name) {
			return
		}
		for _, c := range g.consumers {
			setNumbers(uint64(c.Seen))
			if !emit(rdb.StreamConsumer, g.Name, *c.name) {
				return
			}
		}
		g.EachPending(StreamID{}, func(p Pending) bool {
			// A released entry has no consumer; see addPending.
			if p.Released() {
				setNumbers(p.ID.MS, p.ID.Seq, uint64(p.Delivered-firstRelease), p.Deliveries)
				more = emit(rdb.StreamReleased, g.Name)
				return more
			}
			setNumbers(p.ID.MS, p.ID.Seq, uint64(p.Delivered), p.Deliveries)
			more = emit(rdb.StreamPending, g.Name, *p.consumer)
			return more
		})
	}
	if more && v.Producers.hasCustomLimits() {
		setNumbers(uint64(v.Producers.Seconds), uint64(v.Producers.NamesPerProducer))
		more = emit(rdb.StreamLimits)
	}
	if more {
		v.Producers.byAge.Ascend(0, func(p namedEntry, _ int) bool {
			setNumbers(p.entry.MS, p.entry.Seq)
			return emit(rdb.StreamProduced, p.producer, p.name)
		})
	}
}

// AddElement implements Value. Each part of a split stream has a state element of its own. Merging
// keeps the greater of each number, which is the number of the complete stream.
func (v *Stream) AddElement(a, b []byte) bool {
	if len(a) == 0 {
		return false
	}
	d := Decoder{B: b}
	names := Decoder{B: a[1:]}
	switch a[0] {
	case rdb.StreamState:
		d.Uvarint() // number of entries
		d.Uvarint() // number of groups
		v.Last = greaterID(v.Last, d.streamID())
		v.MaxDeleted = greaterID(v.MaxDeleted, d.streamID())
		v.Added = max(v.Added, d.Uvarint())
	case rdb.StreamEntry:
		return v.addEntry(a[1:], &d)
	case rdb.StreamGroup:
		g := v.ensureGroup(&names)
		g.Last = greaterID(g.Last, d.streamID())
		g.Read = max(g.Read, int64(d.Uvarint())-1)
	case rdb.StreamConsumer:
		c := v.ensureGroup(&names).ensureConsumer(&names)
		c.Seen = max(c.Seen, int64(d.Uvarint()))
	case rdb.StreamPending, rdb.StreamReleased:
		return v.addPending(a[0], &names, &d)
	case rdb.StreamLimits:
		if !v.Producers.setLimits(int64(d.Uvarint()), int64(d.Uvarint())) {
			return false
		}
	case rdb.StreamProduced:
		record := namedEntry{producer: string(names.Bytes()), name: string(names.Bytes()), entry: d.streamID()}
		if _, has := v.Producers.find(record); has {
			return false
		}
		v.Producers.insert(record)
	default:
		return false
	}
	return !d.Bad && !names.Bad && len(d.B)+len(names.B) == 0
}

// ensureGroup reads a group name and returns that group. It creates the group if necessary, because
// a part of a split stream may begin in the middle of a group.
func (v *Stream) ensureGroup(names *Decoder) *StreamGroup {
	name := names.Bytes()
	if g := v.Group(name); g != nil {
		return g
	}
	return v.AddGroup(name)
}

// ensureConsumer is like ensureGroup for a consumer.
func (g *StreamGroup) ensureConsumer(names *Decoder) *StreamConsumer {
	name := names.Bytes()
	if c := g.Consumer(name); c != nil {
		return c
	}
	return g.AddConsumer(name)
}

func greaterID(a, b StreamID) StreamID {
	if a.Compare(b) >= 0 {
		return a
	}
	return b
}

func (d *Decoder) streamID() StreamID { return StreamID{MS: d.Uvarint(), Seq: d.Uvarint()} }

// addEntry appends the entry whose fields d holds. It returns false if the entry is malformed or
// out of order.
func (v *Stream) addEntry(id []byte, d *Decoder) bool {
	var fields [][]byte
	for d.More() {
		fields = append(fields, d.Bytes())
	}
	if d.Bad || len(id) != streamIDSize || len(fields)%2 != 0 {
		return false
	}
	at := streamIDOf(id)
	if at.Compare(v.Top()) <= 0 {
		return false
	}
	v.Append(at, fields)
	v.Last = greaterID(v.Last, at)
	return true
}

// addPending adds a pending entry. If kind is rdb.StreamReleased, XNACK has released the entry: it
// has no consumer, and its delivery time is only its position in the order of release. In memory,
// that position is added to firstRelease, a large negative number, so that released entries sort
// before all others.
func (v *Stream) addPending(kind byte, names, d *Decoder) bool {
	g := v.ensureGroup(names)
	var c *StreamConsumer
	if kind == rdb.StreamPending {
		c = g.ensureConsumer(names)
	}
	p := Pending{ID: d.streamID(), Delivered: int64(d.Uvarint()), Deliveries: d.Uvarint()}
	if _, has := g.FindPending(p.ID); has || d.Bad || names.Bad {
		return false
	}
	if c != nil {
		g.SetPending(c, p)
	} else {
		p.Delivered += firstRelease
		if p.Delivered >= 0 {
			return false
		}
		g.release(p)
	}
	return len(d.B)+len(names.B) == 0
}

// Encode implements Value.
func (v *Stream) Encode(e *Encoder) {
	e.Uvarint(uint64(v.Elements()))
	v.EachElement(func(a, b []byte) bool {
		e.Bytes(a)
		e.Bytes(b)
		return true
	})
}

func decodeStream(d *Decoder) Value { return decodeElements(d, NewStream(), 2 /* strings */) }
