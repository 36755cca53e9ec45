package mvcc

import "bytes"

// Prefix returns the range of all keys that begin with prefix.
func Prefix(prefix []byte) KeyRange {
	if len(prefix) == 0 {
		return KeyRange{Key: []byte{0}, End: []byte{0}}
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return KeyRange{Key: prefix, End: end}
		}
	}
	return KeyRange{Key: prefix, End: []byte{0}}
}

// Contains reports whether r selects key.
func (r KeyRange) Contains(key []byte) bool {
	return bytes.Compare(key, r.Key) >= 0 && !r.endsBefore(key)
}

// endsBefore reports whether key lies beyond the upper bound of r.
func (r KeyRange) endsBefore(key []byte) bool {
	switch {
	case len(r.End) == 0:
		return bytes.Compare(key, r.Key) > 0
	case len(r.End) == 1 && r.End[0] == 0:
		return false
	}
	return bytes.Compare(key, r.End) >= 0
}

// boundBytes returns the length of both bounds.
func (r KeyRange) boundBytes() int64 { return int64(len(r.Key) + len(r.End)) }
