package engine

import (
	"math"

	"pingd/kv/engine/value"
)

// overflowMode says what BITFIELD does with a result that does not fit in its field.
type overflowMode uint8

const (
	overflowWrap overflowMode = iota
	overflowSaturate
	overflowFail
)

// bitfieldOpKind is a subcommand of BITFIELD.
type bitfieldOpKind uint8

const (
	bitfieldGet bitfieldOpKind = iota
	bitfieldSet
	bitfieldIncrBy
)

// bitfieldOp is one operation of BITFIELD on an integer within a string.
type bitfieldOp struct {
	kind     bitfieldOpKind
	signed   bool
	width    int64 // in bits
	offset   int64 // offset of the first bit
	operand  int64
	overflow overflowMode
}

// cmdBitField implements BITFIELD key [GET encoding offset | [OVERFLOW WRAP|SAT|FAIL] SET encoding
// offset value | INCRBY encoding offset increment ...].
func cmdBitField(c *Call, readOnly bool) {
	ops, bitsNeeded, ok := parseBitfieldOps(c, readOnly)
	if !ok {
		return
	}
	b, ok := viewBytes(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(ops))
	if bitsNeeded == 0 {
		for i := range ops {
			c.Int(ops[i].get(b))
		}
		return
	}
	// editString must know in advance which bytes change. It pads the string to cover them.
	var written []byteRange
	for i := range ops {
		if op := &ops[i]; op.kind != bitfieldGet {
			written = append(written, byteRange{from: int(op.offset / 8), to: int((op.offset + op.width + 7) / 8)})
		}
	}
	editString(c, c.Get(c.Args[1]), c.Args[1], "setbit", func(b []byte) {
		for i := range ops {
			old := ops[i].get(b)
			if ops[i].kind == bitfieldGet {
				c.Int(old)
				continue
			}
			result, fits := ops[i].result(old)
			if !fits {
				c.Null()
				continue
			}
			ops[i].set(b, result)
			if ops[i].kind == bitfieldSet {
				result = old
			}
			c.Int(result)
		}
	}, written...)
}

// parseBitfieldOps parses the operations of BITFIELD. bitsNeeded is the length that the string must
// have for the writing operations, or 0 if there are none.
func parseBitfieldOps(c *Call, readOnly bool) (ops []bitfieldOp, bitsNeeded int64, ok bool) {
	mode := overflowWrap
	for i := 2; i < len(c.Args); {
		remaining, arg := len(c.Args)-i-1, c.Args[i]
		op := bitfieldOp{overflow: mode}
		switch {
		case isWord(arg, "GET") && remaining >= 2:
			op.kind = bitfieldGet
		case isWord(arg, "SET") && remaining >= 3:
			op.kind = bitfieldSet
		case isWord(arg, "INCRBY") && remaining >= 3:
			op.kind = bitfieldIncrBy
		case isWord(arg, "OVERFLOW") && remaining >= 1:
			switch word := c.Args[i+1]; {
			case isWord(word, "WRAP"):
				mode = overflowWrap
			case isWord(word, "SAT"):
				mode = overflowSaturate
			case isWord(word, "FAIL"):
				mode = overflowFail
			default:
				c.Fail("ERR Invalid OVERFLOW type specified")
				return nil, 0, false
			}
			i += 2
			continue
		default:
			c.Fail(msgSyntax)
			return nil, 0, false
		}
		if !op.parseEncoding(c.Args[i+1]) {
			c.Fail("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
			return nil, 0, false
		}
		if op.offset, ok = argBitOffset(c, c.Args[i+2], op.width); !ok {
			return nil, 0, false
		}
		i += 3
		if op.kind != bitfieldGet {
			bitsNeeded = max(bitsNeeded, op.offset+op.width)
			if op.operand, ok = c.ArgInt(i); !ok {
				return nil, 0, false
			}
			i++
		}
		ops = append(ops, op)
	}
	if readOnly && bitsNeeded > 0 {
		c.Fail("ERR BITFIELD_RO only supports the GET subcommand")
		return nil, 0, false
	}
	return ops, bitsNeeded, true
}

// parseEncoding parses a type such as i16 or u8.
func (op *bitfieldOp) parseEncoding(b []byte) bool {
	if len(b) < 2 || (b[0] != 'i' && b[0] != 'u') {
		return false
	}
	op.signed = b[0] == 'i'
	n, ok := value.ParseInt(b[1:])
	op.width = n
	return ok && n >= 1 && (n <= 63 || (n == 64 && op.signed)) // the value must fit in an int64
}

// get reads the integer from b. Bits beyond the end of b are 0.
func (op *bitfieldOp) get(b []byte) int64 {
	n := uint64(0)
	for i := range op.width {
		n = n<<1 | uint64(getBit(b, op.offset+i))
	}
	if op.signed {
		return int64(n<<(64-op.width)) >> (64 - op.width) // extend the sign
	}
	return int64(n)
}

// set writes the lowest op.width bits of n to b, highest bit first. b must be long enough.
func (op *bitfieldOp) set(b []byte, n int64) {
	for i := range op.width {
		at := op.offset + i
		mask := byte(0x80) >> (at & 7)
		b[at>>3] &^= mask
		if uint64(n)>>(op.width-1-i)&1 == 1 {
			b[at>>3] |= mask
		}
	}
}

// limits returns the smallest and the largest integer that the field can hold.
func (op *bitfieldOp) limits() (lowest, highest int64) {
	if op.signed {
		return math.MinInt64 >> (64 - op.width), math.MaxInt64 >> (64 - op.width)
	}
	return 0, int64(1)<<op.width - 1
}

// result returns the integer that SET or INCRBY stores. fits is false if it overflows under
// OVERFLOW FAIL.
func (op *bitfieldOp) result(old int64) (n int64, fits bool) {
	lowest, highest := op.limits()
	n = op.operand
	above, below := n > highest, n < lowest
	if !op.signed && n < 0 { // Redis reads it as a large unsigned number
		above, below = true, false
	}
	if op.kind == bitfieldIncrBy {
		n = old + op.operand // modulo 2^64
		above = op.operand > 0 && old > highest-op.operand
		// For an unsigned field, lowest-operand itself overflows if the operand is the smallest
		// int64.
		below = op.operand < 0 && (old < lowest-op.operand || (op.operand == math.MinInt64 && !op.signed))
	}
	if !above && !below {
		return n, true
	}
	switch op.overflow {
	case overflowSaturate:
		if above {
			return highest, true
		}
		return lowest, true
	case overflowFail:
		return 0, false
	}
	if op.signed { // wrap around: keep the lowest bits
		return n << (64 - op.width) >> (64 - op.width), true
	}
	return int64(uint64(n) & uint64(highest)), true
}
