package lua

import (
	"math"
)

func (r *Runtime) maths() library {
	lib := library{
		"frexp": func(l *call) []value {
			m, e := math.Frexp(l.float(1))
			return push(float64(m), float64(e))
		},
		"ldexp": func(l *call) []value {
			return push(float64(math.Ldexp(l.float(1), max(min(l.int(2), 5000), -5000))))
		},
		"max": func(l *call) []value { return extreme(l, func(a, b float64) bool { return a > b }) },
		"min": func(l *call) []value { return extreme(l, func(a, b float64) bool { return a < b }) },
		"modf": func(l *call) []value {
			f := l.float(1)
			whole := math.Trunc(f)
			if math.IsInf(f, 0) {
				return push(f, math.Copysign(0, f))
			}
			return push(whole, math.Copysign(f-whole, f))
		},
		"random":     r.randomNumber,
		"randomseed": func(l *call) []value { r.random.seed(uint64(toInt(l.float(1)))); return nil },
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) },
		"rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		lib[name] = func(l *call) []value { return push(float64(f(l.float(1)))) }
	}
	for name, f := range exact {
		lib[name] = func(l *call) []value {
			l.charge(exactSteps)
			return push(float64(f(l.float(1))))
		}
	}
	lib["fmod"] = func(l *call) []value { return push(float64(math.Mod(l.float(1), l.float(2)))) }
	lib["mod"] = lib["fmod"]
	lib["pow"] = pow
	lib["atan2"] = func(l *call) []value {
		l.charge(exactSteps)
		return push(float64(atan2(l.float(1), l.float(2))))
	}
	return lib
}

func extreme(l *call, better func(a, b float64) bool) []value {
	best := l.float(1)
	for i := 2; i <= l.top(); i++ {
		if f := l.float(i); better(f, best) {
			best = f
		}
	}
	return push(float64(best))
}

func pow(l *call) []value {
	l.charge(exactSteps)
	return push(power(l.float(1), l.float(2)))
}

// random is the generator of math.random: the same numbers on every replica, others for each
// script.
type random struct{ state uint64 }

func (r *random) seed(n uint64) { r.state = n }

// next returns 53 random bits (SplitMix64).
func (r *random) next() uint64 {
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return (z ^ z>>31) >> 11
}

func (r *Runtime) randomNumber(l *call) []value {
	f := float64(r.random.next()) / (1 << 53)
	low, high := 1, 0
	switch l.top() {
	case 0:
		return push(float64(f))
	case 1:
		high = l.int(1)
	case 2:
		low, high = l.int(1), l.int(2)
	default:
		l.fail("wrong number of arguments")
	}
	if low > high {
		l.argError(l.top(), "interval is empty")
	}
	return push(float64(math.Floor(float64(f*(float64(high)-float64(low)+1))) + float64(low)))
}
