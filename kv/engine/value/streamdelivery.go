package value

import (
	"cmp"
	"slices"

	"pingd/kv/engine/ranktree"
)

// delivery is an item of a group's index of pending entries by delivery time. XREADGROUP with CLAIM
// uses the index to take the entries that have been idle longest.
type delivery struct {
	at int64 // unix ms
	id StreamID
}

// Count implements ranktree.Item.
func (d delivery) Count() int { return 1 }

// Size implements ranktree.Item.
func (d delivery) Size() int { return 8 + streamIDSize }

func (d delivery) compare(other delivery) int {
	return cmp.Or(cmp.Compare(d.at, other.at), d.id.Compare(other.id))
}

func (p *Pending) delivery() delivery { return delivery{at: p.Delivered, id: p.ID} }

// deliveryIndex returns the pending entries ordered by delivery time. It builds the index on first
// use, so it counts as a modification of the group.
func (g *StreamGroup) deliveryIndex() *ranktree.Tree[delivery] {
	if g.byDelivery != nil {
		return g.byDelivery
	}
	all := make([]delivery, 0, g.Pending())
	g.EachPending(StreamID{}, func(p Pending) bool {
		all = append(all, p.delivery())
		return true
	})
	slices.SortFunc(all, delivery.compare)
	g.byDelivery = &ranktree.Tree[delivery]{}
	for i, d := range all {
		g.byDelivery.Insert(i, d)
	}
	return g.byDelivery
}

// Oldest returns up to n pending entries, ordered by delivery time and then by ID. It considers
// only entries that were last delivered no later than until and for which has returns true. It may
// build an index, so it counts as a modification of the group.
func (g *StreamGroup) Oldest(n int, until int64, has func(StreamID) bool) (list []Pending) {
	g.deliveryIndex().Ascend(0, func(d delivery, _ int) bool {
		if d.at > until || len(list) == n {
			return false
		}
		if has(d.id) {
			p, _ := g.FindPending(d.id)
			list = append(list, p)
		}
		return true
	})
	return list
}

// firstRelease is the artificial delivery time of the first released entry. Each further released
// entry gets the next number. Released entries therefore sort in the order of their release, before
// all entries that have a consumer.
const firstRelease = -1 << 62

// Release makes an entry pending without a consumer, as XNACK does. Oldest returns released entries
// first.
func (g *StreamGroup) Release(id StreamID, deliveries uint64) {
	p := Pending{ID: id, Delivered: firstRelease, Deliveries: deliveries}
	index := g.deliveryIndex()
	if n := index.Search(func(d delivery) bool { return d.at >= 0 }); n > 0 { // n entries were released earlier
		last, _ := index.Find(n - 1)
		p.Delivered = last.at + 1
	}
	g.release(p)
}

// release stores a pending entry without a consumer, and counts it unless it was released before.
func (g *StreamGroup) release(p Pending) {
	if g.putPending(p) {
		g.stream.released++
	}
}

// Released returns how many pending entries have no consumer.
func (g *StreamGroup) Released() int {
	n := g.Pending()
	for _, c := range g.consumers {
		n -= c.Pending()
	}
	return n
}

// OldestDelivery returns the delivery time of the first entry that Oldest would return. ok is false
// if there is none. Unlike Oldest, it does not modify the group.
func (g *StreamGroup) OldestDelivery(has func(StreamID) bool) (at int64, ok bool) {
	if g.byDelivery != nil {
		g.byDelivery.Ascend(0, func(d delivery, _ int) bool {
			at, ok = d.at, has(d.id)
			return !ok
		})
		return at, ok
	}
	g.EachPending(StreamID{}, func(p Pending) bool {
		if (!ok || p.Delivered < at) && has(p.ID) {
			at, ok = p.Delivered, true
		}
		return true
	})
	return at, ok
}

// updateDeliveryIndex must be called before g.pending changes. pos is the position of the entry
// that is replaced or removed, or -1 for an insertion. next is the new entry, or nil for a removal.
func (g *StreamGroup) updateDeliveryIndex(pos int, next *Pending) {
	if g.byDelivery == nil {
		return
	}
	find := func(d delivery) int {
		return g.byDelivery.Search(func(other delivery) bool { return other.compare(d) >= 0 })
	}
	if pos >= 0 {
		p, _ := g.pending.Find(pos)
		at := find(p.delivery())
		g.byDelivery.Delete(at, at+1)
	}
	if next != nil {
		d := next.delivery()
		g.byDelivery.Insert(find(d), d)
	}
}
