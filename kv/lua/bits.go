package lua

import (
	"fmt"
	"math"
	"math/bits"
)

// bitFunctions is the library bit, which operates on the low 32 bits of numbers as in LuaJIT. A
// shift or rotation uses only the low five bits of its count.
var bitFunctions = library{
	"tobit":   func(l *nativeCall) []value { return bitResult(bitArg(l, 1)) },
	"bnot":    func(l *nativeCall) []value { return bitResult(^bitArg(l, 1)) },
	"band":    func(l *nativeCall) []value { return foldBits(l, func(a, b uint32) uint32 { return a & b }) },
	"bor":     func(l *nativeCall) []value { return foldBits(l, func(a, b uint32) uint32 { return a | b }) },
	"bxor":    func(l *nativeCall) []value { return foldBits(l, func(a, b uint32) uint32 { return a ^ b }) },
	"lshift":  func(l *nativeCall) []value { return bitResult(bitArg(l, 1) << (bitArg(l, 2) & 31)) },
	"rshift":  func(l *nativeCall) []value { return bitResult(bitArg(l, 1) >> (bitArg(l, 2) & 31)) },
	"arshift": func(l *nativeCall) []value { return bitResult(uint32(int32(bitArg(l, 1)) >> (bitArg(l, 2) & 31))) },
	"rol":     func(l *nativeCall) []value { return bitResult(bits.RotateLeft32(bitArg(l, 1), int(bitArg(l, 2)&31))) },
	"ror":     func(l *nativeCall) []value { return bitResult(bits.RotateLeft32(bitArg(l, 1), -int(bitArg(l, 2)&31))) },
	"bswap":   func(l *nativeCall) []value { return bitResult(bits.ReverseBytes32(bitArg(l, 1))) },
	"tohex":   toHex,
}

// bitArg rounds argument i to the nearest integer and returns its low 32 bits. Adding 3<<51 moves
// exactly those bits to the end of the mantissa.
func bitArg(l *nativeCall, i int) uint32 { return uint32(floatBits(l.checkNumber(i) + 3<<51)) }

// floatBits is like math.Float64bits, but returns one fixed pattern for NaN, whose bits differ
// between CPUs.
func floatBits(f float64) uint64 {
	if math.IsNaN(f) {
		return 0xfff8 << 48 // the default NaN of x86
	}
	return math.Float64bits(f)
}

// bitResult returns n as a signed 32-bit number, like all results of this library.
func bitResult(n uint32) []value { return valueList(float64(int32(n))) }

// foldBits combines all arguments with join.
func foldBits(l *nativeCall, join func(a, b uint32) uint32) []value {
	n := bitArg(l, 1)
	for i := 2; i <= l.argCount(); i++ {
		n = join(n, bitArg(l, i))
	}
	return bitResult(n)
}

// toHex implements bit.tohex(x [, n]). It returns |n| digits, in upper case if n is negative.
func toHex(l *nativeCall) []value {
	n := 8
	if l.argCount() > 1 {
		n = int(int32(bitArg(l, 2)))
	}
	layout := "%08x"
	if n < 0 {
		layout, n = "%08X", -max(n, -8)
	}
	s := fmt.Sprintf(layout, bitArg(l, 1))
	return valueList(s[8-min(n, 8):])
}
