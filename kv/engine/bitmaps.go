package engine

import (
	"encoding/binary"
	"math/bits"
	"strings"

	"pingd/kv/engine/value"
)

// bitmapCommands treat a string as an array of bits. In this file, at>>3 is the byte that holds bit
// at, and at&7 is the position within that byte.
var bitmapCommands = commandFuncs{
	"bitcount":    cmdBitCount,
	"bitfield":    func(c *Call) { cmdBitField(c, false /* readOnly */) },
	"bitfield_ro": func(c *Call) { cmdBitField(c, true /* readOnly */) },
	"bitop":       cmdBitOp,
	"bitpos":      cmdBitPos,
	"getbit":      cmdGetBit,
	"setbit":      cmdSetBit,
}

// argBitOffset parses a bit offset. If width is not 0, it also accepts #n, which is the offset of
// the n-th field of that width.
func argBitOffset(c *Call, arg []byte, width int64) (int64, bool) {
	factor := int64(1)
	if width > 0 && len(arg) > 0 && arg[0] == '#' {
		arg, factor = arg[1:], width
	}
	n, ok := value.ParseInt(arg)
	if !ok || n < 0 || n > maxString*8/factor || n*factor >= maxString*8 {
		c.Fail("ERR bit offset is not an integer or out of range")
		return 0, false
	}
	return n * factor, true
}

// viewBytes returns the bytes of a string key for reading, or nil if the key is absent.
func viewBytes(c *Call, key []byte) (b []byte, ok bool) {
	ent, ok := c.GetString(key)
	if ent == nil {
		return nil, ok
	}
	b = value.Bytes(ent.Val, make([]byte, 0, maxIntDigits))
	if b == nil {
		b = []byte{} // nil would mean that the key is absent
	}
	return b, true
}

// getBit returns the bit at the given offset. Bit 0 is the highest bit of the first byte, and bits
// beyond the end of b are 0.
func getBit(b []byte, at int64) int64 {
	if at>>3 >= int64(len(b)) {
		return 0
	}
	return int64(b[at>>3] >> (7 - at&7) & 1)
}

func cmdGetBit(c *Call) {
	at, ok := argBitOffset(c, c.Args[2], 0 /* width */)
	if !ok {
		return
	}
	if b, ok := viewBytes(c, c.Args[1]); ok {
		c.Int(getBit(b, at))
	}
}

func cmdSetBit(c *Call) {
	at, ok := argBitOffset(c, c.Args[2], 0 /* width */)
	if !ok {
		return
	}
	on, ok := value.ParseInt(c.Args[3])
	if !ok || (on != 0 && on != 1) {
		c.Fail("ERR bit is not an integer or out of range")
		return
	}
	b, ok := viewBytes(c, c.Args[1])
	if !ok {
		return
	}
	old := getBit(b, at)
	if old != on || at>>3 >= int64(len(b)) {
		editString(c, c.Get(c.Args[1]), c.Args[1], "setbit", func(b []byte) {
			mask := byte(0x80) >> (at & 7)
			b[at>>3] = b[at>>3]&^mask | mask*byte(on)
		}, byteRange{from: int(at >> 3), to: int(at>>3) + 1})
	}
	c.Int(old)
}

// argBitRange parses [start [end [BYTE|BIT]]] from argument i on. It returns the bit range [from,
// to) within b; from equals to if the range is empty.
func argBitRange(c *Call, i int, b []byte) (from, to int64, ok bool) {
	size, unit := int64(len(b))*8, int64(8)
	if i >= len(c.Args) {
		return 0, size, true
	}
	start, ok := c.ArgInt(i)
	if !ok {
		return 0, 0, false
	}
	stop := int64(-1)
	if i+1 < len(c.Args) {
		if stop, ok = c.ArgInt(i + 1); !ok {
			return 0, 0, false
		}
	}
	if c.Spec.Name == "bitcount" && start < 0 && stop < 0 && start > stop {
		return 0, 0, true // empty in either unit
	}
	if i+2 < len(c.Args) {
		switch {
		case isWord(c.Args[i+2], "BIT"):
			unit = 1
		case !isWord(c.Args[i+2], "BYTE"):
			c.Fail(msgSyntax)
			return 0, 0, false
		}
	}
	size /= unit
	if start < 0 {
		start = max(start+size, 0)
	}
	if stop < 0 {
		stop = max(stop+size, 0) // unlike in LRANGE, a stop before the start is clamped to 0
	}
	stop = min(stop, size-1)
	if start > stop {
		return 0, 0, true
	}
	return start * unit, (stop + 1) * unit, true
}

func cmdBitCount(c *Call) {
	b, ok := viewBytes(c, c.Args[1])
	if !ok {
		return
	}
	if b == nil {
		c.Int(0)
		return
	}
	if len(c.Args) == 3 || len(c.Args) > 5 {
		c.Fail(msgSyntax)
		return
	}
	from, to, ok := argBitRange(c, 2, b)
	if !ok || !c.requireWork(kilobytes(int(to-from)/8)) {
		return
	}
	c.Int(countBits(b, from, to))
}

// countBits returns the number of set bits in the bit range [from, to).
func countBits(b []byte, from, to int64) int64 {
	n := int64(0)
	// Count single bits up to the byte boundaries at both ends, and then complete words and bytes.
	for ; from < to && from&7 != 0; from++ {
		n += getBit(b, from)
	}
	for ; to > from && to&7 != 0; to-- {
		n += getBit(b, to-1)
	}
	b = b[from>>3 : max(from, to)>>3]
	for ; len(b) >= 8; b = b[8:] {
		n += int64(bits.OnesCount64(binary.LittleEndian.Uint64(b)))
	}
	for _, x := range b {
		n += int64(bits.OnesCount8(x))
	}
	return n
}

// cmdBitPos implements BITPOS key bit [start [end [BYTE|BIT]]].
func cmdBitPos(c *Call) {
	bit, ok := c.ArgInt(2)
	if !ok {
		return
	}
	if bit != 0 && bit != 1 {
		c.Fail("ERR The bit argument must be 1 or 0.")
		return
	}
	b, ok := viewBytes(c, c.Args[1])
	if !ok {
		return
	}
	if b == nil {
		c.Int(-bit) // Redis treats a missing string as endless zeros: a 0 is at offset 0, and a 1 is not found (-1).
		return
	}
	if len(c.Args) > 6 {
		c.Fail(msgSyntax)
		return
	}
	from, to, ok := argBitRange(c, 3, b)
	if !ok || !c.requireWork(kilobytes(int(to-from)/8)) {
		return
	}
	at := findBit(b, from, to, bit)
	hasEnd := len(c.Args) >= 5
	if at < 0 && bit == 0 && from < to && !hasEnd {
		at = int64(len(b)) * 8 // without an explicit end, the string counts as padded with zeros
	}
	c.Int(at)
}

// findBit returns the offset of the first bit in [from, to) that equals bit, or -1.
func findBit(b []byte, from, to, bit int64) int64 {
	skip := ^uint64(0) * uint64(1-bit) // eight bytes that have only the other bit
	for from < to {
		if from&7 == 0 && from+64 <= to && binary.LittleEndian.Uint64(b[from>>3:]) == skip {
			from += 64
			continue
		}
		if getBit(b, from) == bit {
			return from
		}
		from++
	}
	return -1
}

// bitOperation is an operation of BITOP.
type bitOperation struct {
	fold      func(a, b uint64) uint64        // combines the sources; it skips the first source if withFirst is set
	withFirst func(first, rest uint64) uint64 // if not nil, combines the first source with the result of fold
	redis8    bool                            // introduced by Redis 8.2
}

func bitOr(a, b uint64) uint64 { return a | b }

var bitOperations = map[string]bitOperation{
	"and":   {fold: func(a, b uint64) uint64 { return a & b }},
	"or":    {fold: bitOr},
	"xor":   {fold: func(a, b uint64) uint64 { return a ^ b }},
	"not":   {},
	"diff":  {fold: bitOr, withFirst: func(first, rest uint64) uint64 { return first &^ rest }, redis8: true},
	"diff1": {fold: bitOr, withFirst: func(first, rest uint64) uint64 { return rest &^ first }, redis8: true},
	"andor": {fold: bitOr, withFirst: func(first, rest uint64) uint64 { return first & rest }, redis8: true},
	"one":   {redis8: true}, // the bits that are set in exactly one source
}

// cmdBitOp implements BITOP AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destination key [key ...].
func cmdBitOp(c *Call) {
	name := string(lowerBytes(c.Args[1]))
	op, known := bitOperations[name]
	switch {
	case !known || (op.redis8 && c.Level < redis8Level):
		c.Fail(msgSyntax)
		return
	case name == "not" && len(c.Args) != 4:
		c.Fail("ERR BITOP NOT must be called with a single source key.")
		return
	case op.withFirst != nil && len(c.Args) < 5:
		c.Fail("ERR BITOP " + strings.ToUpper(name) + " must be called with at least two source keys.")
		return
	}
	sources := make([][]byte, 0, len(c.Args)-3)
	size, total := 0, 0
	for _, key := range c.Args[3:] {
		b, ok := viewBytes(c, key)
		if !ok {
			return
		}
		sources = append(sources, b)
		size, total = max(size, len(b)), total+len(b)
	}
	if !c.requireWork(kilobytes(total)) {
		return
	}
	passes := 1
	if name == "one" {
		passes = 3
	}
	c.require(passes*len(sources)*(size/scannedPerStep), passes*size) // a shorter source is padded
	result := op.apply(name, sources, size)
	dst := c.Args[2]
	if size > 0 {
		c.SetKey(dst, &value.Text{B: result}, false /* keepTTL */)
		c.Notify(ClassString, "set", dst)
	} else if ent := c.Get(dst); ent != nil {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", dst)
	}
	c.Int(int64(size))
}

// apply computes the operation. size is the length of the longest source and of the result.
func (op *bitOperation) apply(name string, sources [][]byte, size int) []byte {
	result, rest := make([]byte, size), sources[1:]
	if op.withFirst != nil {
		copy(result, rest[0])
		rest = rest[1:]
	} else {
		copy(result, sources[0])
	}
	switch name {
	case "not":
		combineBytes(result, nil, func(a, _ uint64) uint64 { return ^a })
	case "one":
		// result collects the bits that are set in any source, and several collects the bits that
		// are set in more than one.
		several, both := make([]byte, size), make([]byte, size)
		for _, b := range rest {
			copy(both, result)
			combineBytes(both, b, func(a, b uint64) uint64 { return a & b })
			combineBytes(several, both, bitOr)
			combineBytes(result, b, bitOr)
		}
		combineBytes(result, several, func(a, b uint64) uint64 { return a &^ b })
	default:
		for _, b := range rest {
			combineBytes(result, b, op.fold)
		}
	}
	if op.withFirst != nil {
		combineBytes(result, sources[0], func(rest, first uint64) uint64 { return op.withFirst(first, rest) })
	}
	return result
}

// combineBytes sets each byte of b to the result of join for that byte and the corresponding byte
// of other. If other is shorter, it is padded with zeros.
func combineBytes(b, other []byte, join func(a, b uint64) uint64) {
	i := 0
	for ; i+8 <= min(len(b), len(other)); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], join(binary.LittleEndian.Uint64(b[i:]), binary.LittleEndian.Uint64(other[i:])))
	}
	for ; i < len(other) && i < len(b); i++ {
		b[i] = byte(join(uint64(b[i]), uint64(other[i])))
	}
	for ; i+8 <= len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], join(binary.LittleEndian.Uint64(b[i:]), 0))
	}
	for ; i < len(b); i++ {
		b[i] = byte(join(uint64(b[i]), 0))
	}
}
