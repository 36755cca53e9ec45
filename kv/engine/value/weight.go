package value

// Weight returns the approximate size of v in bytes, as the budget of a log entry counts it.
//
// Size follows the layout in memory, which may depend on how a value was built: a replica that
// loaded the value from a snapshot can report a different size than a replica that applied the
// commands. Weight depends only on the contents, so all replicas stop a command at the same point.
//
// The results are part of the log format. Changing them requires a new log format version.
func Weight(v Value) int {
	switch v := v.(type) {
	case *Hash:
		// The expiry times count as if they were always in trees, although a few are kept in a
		// slice.
		weight := v.Size() - v.expiries.size()
		if v.expiries != nil {
			weight += v.expiries.stringBytes + treeExpiryOverhead*v.expiries.len()
		}
		return weight
	case *Set:
		if v.width > 0 { // a set of integers counts as if each had the largest width
			return setOverhead + 8*v.Len()
		}
	case *Stream:
		return v.Size() - v.chunks.Size() + v.entryWeight // count the entries instead of the chunks
	}
	return v.Size()
}

// CloneWeight returns about how many bytes Clone allocates for v immediately, not counting the
// parts that are copied later when they change. Like Weight, it is the same on every replica.
func CloneWeight(v Value) int {
	weight := Weight(v) / 4096 // the directory of a large table
	if stream, ok := v.(*Stream); ok {
		for _, g := range stream.groups {
			weight += groupOverhead + consumerOverhead*len(g.consumers)
		}
	}
	return weight
}

// streamEntryOverhead is the weight of a stream entry without its fields.
const streamEntryOverhead = 8

// weight returns the weight of the entry. It includes the field names, although a chunk stores
// equal names only once, because chunk boundaries differ between replicas.
func (e *StreamEntry) weight() int { return streamEntryOverhead + len(e.names) + len(e.packed) }
