package engine

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// A HyperLogLog is a string in Redis's format. The header is "HYLL", the encoding, three zeros and
// a cached cardinality, which this store always marks as invalid. The registers follow. The dense
// encoding has 6 bits for each register. The sparse encoding has runs of registers with the same
// value:
//
//	00nnnnnn           n + 1 zeros
//	01nnnnnn nnnnnnnn  n + 1 zeros
//	1vvvvvnn           n + 1 registers with the value v + 1
const (
	hllRegisters  = 1 << 14
	hllHeaderSize = 16
	hllEncodingAt = 4 // offset of the encoding in the header
	hllDense      = 0
	hllSparse     = 1
	hllDenseSize  = hllHeaderSize + hllRegisters*6/8

	hllSparseMax      = 3000 // in bytes; a larger string becomes dense (hll-sparse-max-bytes)
	hllSparseMaxValue = 32
)

// hllRegisterArray holds the decoded registers of a HyperLogLog.
type hllRegisterArray [hllRegisters]uint8

// hllNew returns the header of a HyperLogLog with the given encoding. The last byte marks the
// cached cardinality as invalid.
func hllNew(encoding byte) []byte {
	return []byte{'H', 'Y', 'L', 'L', encoding, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80}
}

// hllEmpty returns a HyperLogLog without elements.
func hllEmpty() []byte {
	w := hllRunWriter{out: hllNew(hllSparse)}
	w.add(0, hllRegisters)
	return w.flush()
}

// isHLL reports whether a string has a valid HyperLogLog header and length.
func isHLL(b []byte) bool {
	if len(b) < hllHeaderSize || string(b[:hllEncodingAt]) != "HYLL" {
		return false
	}
	encoding := b[hllEncodingAt]
	return encoding == hllSparse || (encoding == hllDense && len(b) == hllDenseSize)
}

// hllElement hashes an element. Adding the element raises the returned register to at least v.
func hllElement(element []byte) (register int, v uint8) {
	// As in Redis, the low 14 bits of the hash select the register. The value is the position of the
	// lowest set bit among the other 50 bits, or 51 if none is set.
	const redisSeed = 0xadc83b19
	hash := murmur(element, redisSeed)
	rest := hash / hllRegisters
	return int(hash % hllRegisters), uint8(bits.TrailingZeros64(rest|1<<50) + 1)
}

// murmur is MurmurHash64A.
func murmur(b []byte, seed uint64) uint64 {
	const m = 0xc6a4a7935bd1e995
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		h = (h ^ (k^k>>47)*m) * m
	}
	if len(b) > 0 {
		var rest [8]byte
		copy(rest[:], b)
		h = (h ^ binary.LittleEndian.Uint64(rest[:])) * m
	}
	h = (h ^ h>>47) * m
	return h ^ h>>47
}

// eachHLLRun calls fn for each run of n registers with the value v. It reports whether the string
// has the correct number of registers.
func eachHLLRun(b []byte, fn func(v uint8, n int)) (ok bool) {
	left := hllRegisters
	run := func(v uint8, n int) {
		left -= n
		if left >= 0 {
			fn(v, n)
		}
	}
	if b[hllEncodingAt] == hllDense {
		for i := range hllRegisters {
			run(denseAt(b, i), 1)
		}
		return true
	}
	for b = b[hllHeaderSize:]; len(b) > 0 && left > 0; b = b[1:] {
		switch op := b[0]; {
		case op&0x80 != 0: // 1vvvvvnn
			run((op>>2)&31+1, int(op&3)+1)
		case op&0x40 == 0: // 00nnnnnn
			run(0, int(op)+1)
		case len(b) == 1: // the second byte is missing
			return false
		default: // 01nnnnnn nnnnnnnn
			run(0, int(op&63)<<8|int(b[1])+1)
			b = b[1:]
		}
	}
	return left == 0 && len(b) == 0
}

// denseAt returns register i of a HyperLogLog in the dense encoding.
func denseAt(b []byte, i int) uint8 {
	at, shift := hllHeaderSize+i*6/8, i*6%8
	v := b[at] >> shift
	if shift > 2 { // the register continues in the next byte
		v |= b[at+1] << (8 - shift)
	}
	return v & 63
}

// setDense sets register i of a HyperLogLog in the dense encoding.
func setDense(b []byte, i int, v uint8) {
	at, shift := hllHeaderSize+i*6/8, i*6%8
	b[at] = b[at]&^(63<<shift) | v<<shift
	if shift > 2 {
		b[at+1] = b[at+1]&^(63>>(8-shift)) | v>>(8-shift)
	}
}

// hllRunWriter writes registers in the sparse encoding.
type hllRunWriter struct {
	out       []byte
	runValue  uint8 // value of the pending run
	runLength int   // length of the pending run
}

// add appends n registers with the value v.
func (w *hllRunWriter) add(v uint8, n int) {
	if v != w.runValue {
		w.flush()
	}
	w.runValue = v
	w.runLength += n
}

// flush writes the pending run and returns the string so far.
func (w *hllRunWriter) flush() []byte {
	for w.runLength > 0 {
		n := min(w.runLength, hllRegisters)
		switch {
		case w.runValue > 0: // 1vvvvvnn
			n = min(n, 4)
			w.out = append(w.out, 0x80|(w.runValue-1)<<2|byte(n-1))
		case n > 64: // 01nnnnnn nnnnnnnn
			w.out = append(w.out, 0x40|byte((n-1)>>8), byte(n-1))
		default: // 00nnnnnn
			w.out = append(w.out, byte(n-1))
		}
		w.runLength -= n
	}
	return w.out
}

// hllSet raises a register of b to at least v, and returns the resulting string. It returns nil if
// the register was already that high. It modifies b in place only if owned is set. ok is false if b
// is corrupt.
func hllSet(b []byte, register int, v uint8, owned bool) (changed []byte, ok bool) {
	if b[hllEncodingAt] == hllDense {
		if denseAt(b, register) >= v {
			return nil, true
		}
		if !owned {
			b = append([]byte(nil), b...)
		}
		setDense(b, register, v)
		return b, true
	}
	// Write the sparse encoding anew, and split the run that contains the register.
	var old uint8 // the register's previous value
	first := 0    // the first register of the current run
	w := hllRunWriter{out: append(make([]byte, 0, len(b)+8), hllNew(hllSparse)...)}
	ok = eachHLLRun(b, func(current uint8, n int) {
		if before := register - first; before >= 0 && before < n {
			old = current
			w.add(current, before)
			w.add(max(current, v), 1)
			w.add(current, n-before-1)
		} else {
			w.add(current, n)
		}
		first += n
	})
	switch {
	case !ok || old >= v:
		return nil, ok
	case v <= hllSparseMaxValue:
		if sparse := w.flush(); len(sparse) <= hllSparseMax {
			return sparse, true
		}
	}
	// The result does not fit in the sparse encoding.
	if b, ok = hllToDense(b); ok {
		setDense(b, register, v)
	}
	return b, ok
}

// hllToDense returns the dense form.
func hllToDense(b []byte) (dense []byte, ok bool) {
	var r hllRegisterArray
	ok = r.merge(b)
	return r.dense(), ok
}

// merge raises each register to at least its value in b. ok is false if b is corrupt.
func (r *hllRegisterArray) merge(b []byte) (ok bool) {
	i := 0
	return eachHLLRun(b, func(v uint8, n int) {
		for ; n > 0; n-- {
			r[i] = max(r[i], v)
			i++
		}
	})
}

func (r *hllRegisterArray) dense() []byte {
	b := append(make([]byte, 0, hllDenseSize), hllNew(hllDense)...)[:hllDenseSize]
	for i, v := range r {
		setDense(b, i, v)
	}
	return b
}

// encode returns the sparse encoding if the registers fit in it, and otherwise the dense encoding.
func (r *hllRegisterArray) encode() []byte {
	w := hllRunWriter{out: hllNew(hllSparse)}
	for _, v := range r {
		w.add(v, 1)
		if v > hllSparseMaxValue {
			return r.dense()
		}
	}
	if b := w.flush(); len(b) <= hllSparseMax {
		return b
	}
	return r.dense()
}

// hllHistogram counts how many registers have each value.
type hllHistogram [64]int

// estimate returns the number of different elements by the improved estimator of Otmar Ertl, "New
// cardinality estimation algorithms for HyperLogLog sketches" (arXiv:1702.01284), as Redis does.
// The seemingly redundant float64 conversions keep the compiler from fusing a multiplication with
// an addition, which would make replicas on different CPUs disagree.
func (h *hllHistogram) estimate() int64 {
	const m, last = float64(hllRegisters), 50
	z := float64(m * hllTau(float64((m-float64(h[last+1]))/m)))
	for j := last; j >= 1; j-- {
		z = (z + float64(h[j])) / 2
	}
	z += float64(m * hllSigma(float64(h[0])/m))
	const alpha = 0.721347520444481703680 // 1 / (2 ln 2)
	return int64(math.Round(alpha * m * m / z))
}

// hllSigma and hllTau are the functions σ and τ of Ertl's paper. Each sums a series until the sum
// stops changing.
func hllSigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	z, y := x, 1.0
	for before := -1.0; before != z; y += y {
		before = z
		x *= x
		z += float64(x * y)
	}
	return z
}

func hllTau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	z, y := 1-x, 1.0
	for before := -1.0; before != z; {
		before = z
		x = math.Sqrt(x)
		y /= 2
		z -= float64((1 - x) * (1 - x) * y)
	}
	return z / 3
}
