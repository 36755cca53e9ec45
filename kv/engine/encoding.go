package engine

import "pingd/kv/engine/value"

// EncodingLimits holds Redis's settings for the largest values that have a compact encoding. They
// affect only the reply of OBJECT ENCODING. The real representation uses fixed limits, because all
// replicas must agree on it.
type EncodingLimits struct {
	HashEntries, HashBytes           int64 // hash-max-listpack-entries, -value
	SortedSetEntries, SortedSetBytes int64 // zset-max-listpack-entries, -value
	IntSetEntries                    int64 // set-max-intset-entries
}

// SetEncodingLimits sets the limits that OBJECT ENCODING uses in reads. Without them it reports the
// real encoding.
func (e *Engine) SetEncodingLimits(l EncodingLimits) { e.encodings.Store(&l) }

// maxInspected is the most elements that OBJECT ENCODING inspects.
const maxInspected = 1 << 16

// encodingOf returns the encoding that Redis would use, judging by the current elements of v.
func (l *EncodingLimits) encodingOf(v value.Value) string {
	switch t := v.(type) {
	case *value.Hash:
		return l.packedEncodingOf(v, value.HashSmallFields, value.HashSmallBytes, l.HashEntries, l.HashBytes, "hashtable")
	case *value.SortedSet:
		return l.packedEncodingOf(v, value.SortedSetSmall, value.SortedSetSmallBytes, l.SortedSetEntries, l.SortedSetBytes, "skiplist")
	case *value.Set:
		if t.Encoding() == "intset" && int64(t.Len()) > l.IntSetEntries {
			return "hashtable"
		}
	}
	return v.Encoding()
}

// packedEncodingOf is encodingOf for a hash or sorted set. storeMaxEntries and storeMaxBytes are
// this store's limits for the packed form, and maxEntries and maxBytes are the configured limits.
// large is the name of the other encoding.
func (l *EncodingLimits) packedEncodingOf(v value.Value, storeMaxEntries, storeMaxBytes int, maxEntries, maxBytes int64, large string) string {
	n := v.Elements()
	if int64(n) > min(maxEntries, maxInspected) {
		return large
	}
	longest := 0
	measure := func(b []byte) { longest = max(longest, len(b)) }
	if h, ok := v.(*value.Hash); ok {
		h.Each(func(f value.Field) {
			measure(f.Name())
			measure(f.Value())
		})
	} else {
		v.EachElement(func(a, _ []byte) bool {
			measure(a)
			return true
		})
	}
	shrunk := v.Encoding() == large && n <= storeMaxEntries && longest <= storeMaxBytes // a value that was large once stays large
	if shrunk || int64(longest) > maxBytes {
		return large
	}
	if v.Kind() == value.KindExpiringHash {
		return "listpackex"
	}
	return "listpack"
}
