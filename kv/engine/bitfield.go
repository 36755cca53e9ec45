package engine

import (
	"math"

	"pingd/kv/engine/value"
)

// overflow is what an addition does if its result does not fit.
type overflow uint8

const (
	wrap overflow = iota
	saturate
	fail
)

// fieldOp is one operation of BITFIELD on an integer.
type fieldOp struct {
	kind     byte // 'g', 's' or 'i': GET, SET, INCRBY
	signed   bool
	width    int64
	at       int64
	operand  int64
	overflow overflow
}

// cmdBitField is BITFIELD key [GET encoding offset | [OVERFLOW WRAP|SAT|FAIL] SET encoding
// offset value | INCRBY encoding offset increment ...].
func cmdBitField(c *Call, readOnly bool) {
	ops, writes, ok := parseFieldOps(c, readOnly)
	if !ok {
		return
	}
	b, ok := bytesOf(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(ops))
	if writes == 0 {
		for i := range ops {
			c.Int(ops[i].get(b))
		}
		return
	}
	var written []byteRange
	for i := range ops {
		if op := &ops[i]; op.kind != 'g' {
			written = append(written, byteRange{int(op.at / 8), int((op.at + op.width + 7) / 8)})
		}
	}
	editString(c, c.Get(c.Args[1]), c.Args[1], "setbit", func(b []byte) {
		for i := range ops {
			old := ops[i].get(b)
			if ops[i].kind == 'g' {
				c.Int(old)
				continue
			}
			result, fits := ops[i].result(old)
			if !fits {
				c.Null()
				continue
			}
			ops[i].set(b, result)
			if ops[i].kind == 's' {
				result = old
			}
			c.Int(result)
		}
	}, written...)
}

// parseFieldOps reads the operations. writes is the number of bits that the string needs for
// them, 0 if they only read.
func parseFieldOps(c *Call, readOnly bool) (ops []fieldOp, writes int64, ok bool) {
	on := wrap
	for i := 2; i < len(c.Args); {
		left, arg := len(c.Args)-i-1, c.Args[i]
		op := fieldOp{overflow: on}
		switch {
		case isWord(arg, "GET") && left >= 2:
			op.kind = 'g'
		case isWord(arg, "SET") && left >= 3:
			op.kind = 's'
		case isWord(arg, "INCRBY") && left >= 3:
			op.kind = 'i'
		case isWord(arg, "OVERFLOW") && left >= 1:
			switch mode := c.Args[i+1]; {
			case isWord(mode, "WRAP"):
				on = wrap
			case isWord(mode, "SAT"):
				on = saturate
			case isWord(mode, "FAIL"):
				on = fail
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
		if !op.encoding(c.Args[i+1]) {
			c.Fail("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
			return nil, 0, false
		}
		if op.at, ok = argBit(c, c.Args[i+2], op.width); !ok {
			return nil, 0, false
		}
		i += 3
		if op.kind != 'g' {
			writes = max(writes, op.at+op.width)
			if op.operand, ok = c.ArgInt(i); !ok {
				return nil, 0, false
			}
			i++
		}
		ops = append(ops, op)
	}
	if readOnly && writes > 0 {
		c.Fail("ERR BITFIELD_RO only supports the GET subcommand")
		return nil, 0, false
	}
	return ops, writes, true
}

// encoding reads a type such as i16 or u8.
func (op *fieldOp) encoding(b []byte) bool {
	if len(b) < 2 || b[0] != 'i' && b[0] != 'u' {
		return false
	}
	op.signed = b[0] == 'i'
	n, ok := value.ParseInt(b[1:])
	op.width = n
	return ok && n >= 1 && (n <= 63 || n == 64 && op.signed)
}

// get reads the integer. Bits beyond the end are 0.
func (op *fieldOp) get(b []byte) int64 {
	n := uint64(0)
	for i := range op.width {
		n = n<<1 | uint64(getBit(b, op.at+i))
	}
	if op.signed {
		return int64(n<<(64-op.width)) >> (64 - op.width)
	}
	return int64(n)
}

func (op *fieldOp) set(b []byte, n int64) {
	for i := range op.width {
		at := op.at + i
		mask := byte(0x80) >> (at & 7)
		b[at>>3] &^= mask
		if uint64(n)>>(op.width-1-i)&1 == 1 {
			b[at>>3] |= mask
		}
	}
}

// limits returns the least and the largest integer of the encoding.
func (op *fieldOp) limits() (least, most int64) {
	if op.signed {
		return math.MinInt64 >> (64 - op.width), math.MaxInt64 >> (64 - op.width)
	}
	return 0, int64(1)<<op.width - 1
}

// result returns the new integer of SET or INCRBY; false if it overflows with OVERFLOW FAIL.
func (op *fieldOp) result(old int64) (n int64, fits bool) {
	least, most := op.limits()
	n = op.operand
	above, below := n > most, n < least
	if !op.signed && n < 0 { // a large unsigned number for Redis
		above, below = true, false
	}
	if op.kind == 'i' {
		n = old + op.operand // modulo 2^64
		above = op.operand > 0 && old > most-op.operand
		below = op.operand < 0 && (old < least-op.operand || op.operand == math.MinInt64 && !op.signed)
	}
	if !above && !below {
		return n, true
	}
	switch op.overflow {
	case saturate:
		if above {
			return most, true
		}
		return least, true
	case fail:
		return 0, false
	}
	if op.signed { // the lowest bits
		return n << (64 - op.width) >> (64 - op.width), true
	}
	return int64(uint64(n) & uint64(most)), true
}
