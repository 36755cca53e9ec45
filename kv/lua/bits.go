package lua

import (
	"fmt"
	"math"
	"math/bits"
)

// bitFunctions is the library bit: operations on the 32 lowest bits of numbers, as LuaJIT has them.
var bitFunctions = library{
	"tobit":   func(l *call) []value { return bitResult(bitArg(l, 1)) },
	"bnot":    func(l *call) []value { return bitResult(^bitArg(l, 1)) },
	"band":    func(l *call) []value { return fold(l, func(a, b uint32) uint32 { return a & b }) },
	"bor":     func(l *call) []value { return fold(l, func(a, b uint32) uint32 { return a | b }) },
	"bxor":    func(l *call) []value { return fold(l, func(a, b uint32) uint32 { return a ^ b }) },
	"lshift":  func(l *call) []value { return bitResult(bitArg(l, 1) << (bitArg(l, 2) & 31)) },
	"rshift":  func(l *call) []value { return bitResult(bitArg(l, 1) >> (bitArg(l, 2) & 31)) },
	"arshift": func(l *call) []value { return bitResult(uint32(int32(bitArg(l, 1)) >> (bitArg(l, 2) & 31))) },
	"rol":     func(l *call) []value { return bitResult(bits.RotateLeft32(bitArg(l, 1), int(bitArg(l, 2)&31))) },
	"ror":     func(l *call) []value { return bitResult(bits.RotateLeft32(bitArg(l, 1), -int(bitArg(l, 2)&31))) },
	"bswap":   func(l *call) []value { return bitResult(bits.ReverseBytes32(bitArg(l, 1))) },
	"tohex":   toHex,
}

// bitArg returns the lowest bits of an argument, rounded to the nearest integer: the sum has them
// at the end.
func bitArg(l *call, i int) uint32 { return uint32(floatBits(l.float(i) + 3<<51)) }

// floatBits returns the bits of a number. Those of what is no number differ between processors, and
// replicas must agree.
func floatBits(f float64) uint64 {
	if math.IsNaN(f) {
		return 0xfff8 << 48
	}
	return math.Float64bits(f)
}

func bitResult(n uint32) []value { return push(float64(int32(n))) }

func fold(l *call, join func(a, b uint32) uint32) []value {
	n := bitArg(l, 1)
	for i := 2; i <= l.top(); i++ {
		n = join(n, bitArg(l, i))
	}
	return bitResult(n)
}

// toHex is bit.tohex(x [, n]): n digits, in capitals if it is negative.
func toHex(l *call) []value {
	n := 8
	if l.top() > 1 {
		n = int(int32(bitArg(l, 2)))
	}
	layout := "%08x"
	if n < 0 {
		layout, n = "%08X", -max(n, -8)
	}
	s := fmt.Sprintf(layout, bitArg(l, 1))
	return push(string(s[8-min(n, 8):]))
}
