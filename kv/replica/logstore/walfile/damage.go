package walfile

import (
	"hash/crc32"
	"math/bits"
)

// provesDamage reports whether the bytes after the last valid batch cannot be a torn write. These
// are the bytes of r.data from r.nextBatchAt to r.end(), which excludes the zeros at the end of the
// file.
func (r *reader) provesDamage() bool {
	return r.hasLaterValidBatch() || r.fixableByOneBit() || r.looksComplete()
}

// hasLaterValidBatch looks for a valid batch after the invalid one. If there is one, the invalid
// batch was complete when the later one was written. The chain of frames may be broken, but every
// frame begins at a multiple of 8, and the checksum in a commit frame covers the bytes since the
// previous commit frame.
func (r *reader) hasLaterValidBatch() bool {
	// A commit frame may be a chance match within an entry, so a few earlier candidates are kept.
	const maxCandidates = 4
	var ends []int64 // ends of the last few commit frames, where a batch may begin
	for at := max(r.nextBatchAt, fileHeaderSize); at+frameHeaderSize <= r.end(); at += frameHeaderSize {
		f, ok := r.frameAt(at)
		if !ok || f.kind != frameCommit {
			continue
		}
		for _, from := range ends {
			if at > from && crc32.Checksum(r.data[from:at], castagnoli) == f.crc {
				return true
			}
		}
		ends = append(ends, at+frameHeaderSize)
		if len(ends) > maxCandidates {
			ends = ends[1:]
		}
	}
	return false
}

// looksComplete reports whether the remaining bytes end with a commit frame and have no unwritten
// sector.
func (r *reader) looksComplete() bool {
	last, ok := r.frameAt(r.end() - frameHeaderSize)
	if !ok || last.kind != frameCommit {
		return false
	}
	for at := r.nextBatchAt; at < r.end(); {
		next := min((at/sector+1)*sector, r.end())
		if allZero(r.data[at:next]) {
			return false
		}
		at = next
	}
	return true
}

// fixableByOneBit reports whether flipping one bit would make the next batch valid.
func (r *reader) fixableByOneBit() bool {
	if b, ok := r.nextBatch(); ok && r.oneBitExplainsChecksum(b) {
		return true
	}
	// The bit may be in a frame header, so that the next frame is not found. Try each bit of each
	// header up to that point.
	at := max(r.nextBatchAt, fileHeaderSize)
	for range maxFrames {
		if at+frameHeaderSize > r.end() {
			return false
		}
		for bit := range 8 * frameHeaderSize {
			r.data[at+int64(bit/8)] ^= 1 << (bit % 8)
			b, ok := r.nextBatch()
			ok = ok && r.valid(b)
			r.data[at+int64(bit/8)] ^= 1 << (bit % 8) // flip it back
			if ok {
				return true
			}
		}
		f, ok := r.frameAt(at)
		if !ok || f.kind == frameCommit || f.size > maxEntry {
			return false
		}
		at += f.length()
	}
	return false
}

// maxFrames limits the search. It exceeds the number of frames in one write.
const maxFrames = 256

// oneBitExplainsChecksum reports whether one flipped bit explains the wrong checksum of a batch
// whose frames are intact. A CRC is linear, so the effect of flipping a bit depends only on the
// number of bits that follow it.
func (r *reader) oneBitExplainsChecksum(b batch) bool {
	content := r.data[b.from:b.commit]
	diff := crc32.Checksum(content, castagnoli) ^ b.crc
	if bits.OnesCount32(diff) == 1 { // the bit is in the checksum itself
		return true
	}
	// The CRC table's value for a byte with one bit set is the effect of that bit in the last byte.
	var effect [8]uint32 // the change of the CRC for each bit of the current byte, going backward
	for bit := range effect {
		effect[bit] = castagnoli[1<<bit]
	}
	for range content {
		for bit, e := range effect {
			if e == diff {
				return true
			}
			effect[bit] = e>>8 ^ castagnoli[byte(e)] // the effect if one more byte follows
		}
	}
	return false
}
