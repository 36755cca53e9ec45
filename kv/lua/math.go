package lua

import (
	"math"
)

// mathLibrary returns the library math. Package math serves only the functions whose results are
// the same on every CPU. The others, such as sin and pow, come from math_exact.go and cost
// exactSteps. A float64 conversion of a float64 is not redundant: it keeps the compiler from fusing
// two operations into one with different rounding.
func (r *Runtime) mathLibrary() library {
	lib := library{
		"frexp": func(l *nativeCall) []value {
			m, e := math.Frexp(l.checkNumber(1))
			return valueList(m, float64(e))
		},
		"ldexp": func(l *nativeCall) []value {
			// The exponent is clamped to a range that already overflows or underflows every number.
			return valueList(float64(math.Ldexp(l.checkNumber(1), max(min(l.checkInt(2), 5000), -5000))))
		},
		"max": func(l *nativeCall) []value { return extreme(l, func(a, b float64) bool { return a > b }) },
		"min": func(l *nativeCall) []value { return extreme(l, func(a, b float64) bool { return a < b }) },
		"modf": func(l *nativeCall) []value {
			f := l.checkNumber(1)
			integer := math.Trunc(f)
			if math.IsInf(f, 0) {
				return valueList(f, math.Copysign(0, f))
			}
			return valueList(integer, math.Copysign(f-integer, f))
		},
		"random":     r.randomNumber,
		"randomseed": func(l *nativeCall) []value { r.random.seed(uint64(toInt(l.checkNumber(1)))); return nil },
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) },
		"rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		lib[name] = func(l *nativeCall) []value { return valueList(float64(f(l.checkNumber(1)))) }
	}
	for name, f := range exactFunctions {
		lib[name] = func(l *nativeCall) []value {
			l.charge(exactSteps)
			return valueList(float64(f(l.checkNumber(1))))
		}
	}
	lib["fmod"] = func(l *nativeCall) []value { return valueList(float64(math.Mod(l.checkNumber(1), l.checkNumber(2)))) }
	lib["mod"] = lib["fmod"]
	lib["pow"] = pow
	lib["atan2"] = func(l *nativeCall) []value {
		l.charge(exactSteps)
		return valueList(float64(atan2(l.checkNumber(1), l.checkNumber(2))))
	}
	return lib
}

// extreme implements math.max and math.min.
func extreme(l *nativeCall, better func(a, b float64) bool) []value {
	best := l.checkNumber(1)
	for i := 2; i <= l.argCount(); i++ {
		if f := l.checkNumber(i); better(f, best) {
			best = f
		}
	}
	return valueList(best)
}

func pow(l *nativeCall) []value {
	l.charge(exactSteps)
	return valueList(power(l.checkNumber(1), l.checkNumber(2)))
}

// randomSource is the generator of math.random. Each run seeds it from the log entry, so it yields
// the same numbers on every replica.
type randomSource struct{ state uint64 }

func (r *randomSource) seed(n uint64) { r.state = n }

// next returns 53 random bits (SplitMix64).
func (r *randomSource) next() uint64 {
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return (z ^ z>>31) >> 11
}

// randomNumber implements math.random([[low,] high]).
func (r *Runtime) randomNumber(l *nativeCall) []value {
	f := float64(r.random.next()) / (1 << 53)
	low, high := 1, 0
	switch l.argCount() {
	case 0:
		return valueList(f)
	case 1:
		high = l.checkInt(1)
	case 2:
		low, high = l.checkInt(1), l.checkInt(2)
	default:
		l.fail("wrong number of arguments")
	}
	if low > high {
		l.argError(l.argCount(), "interval is empty")
	}
	return valueList(float64(math.Floor(float64(f*(float64(high)-float64(low)+1))) + float64(low)))
}
