package lua

import (
	"math"
	"math/big"
	"sync"
)

// Go computes some functions with other instructions on each processor, so that their last
// digit may differ between replicas. Here they are computed with more digits than a float64
// has, and rounded once.

// precision is that of the computation, in bits, and exactSteps what a call counts.
const (
	precision  = 160
	exactSteps = 600
)

func num(f float64) *big.Float       { return new(big.Float).SetPrec(precision).SetFloat64(f) }
func zero() *big.Float               { return new(big.Float).SetPrec(precision) }
func mul(a, b *big.Float) *big.Float { return zero().Mul(a, b) }
func add(a, b *big.Float) *big.Float { return zero().Add(a, b) }
func sub(a, b *big.Float) *big.Float { return zero().Sub(a, b) }
func quo(a, b *big.Float) *big.Float { return zero().Quo(a, b) }

// small reports whether a term of a series does not count any more.
func small(term *big.Float) bool { return term.Sign() == 0 || term.MantExp(nil) < -precision }

// atanh returns the inverse hyperbolic tangent of x, which must be small: x + x³/3 + x⁵/5 ...
func atanh(x *big.Float) *big.Float { return oddSeries(x, mul(x, x)) }

// atanSmall returns the arc tangent of x, which must be small: x - x³/3 + x⁵/5 ...
func atanSmall(x *big.Float) *big.Float { return oddSeries(x, zero().Neg(mul(x, x))) }

func oddSeries(x, square *big.Float) *big.Float {
	sum, power := zero().Set(x), zero().Set(x)
	for n := 3.0; ; n += 2 {
		power = mul(power, square)
		term := quo(power, num(n))
		if small(term) {
			return sum
		}
		sum = add(sum, term)
	}
}

// ln2 and pi, the latter by Machin's formula.
var (
	ln2 = sync.OnceValue(func() *big.Float { return mul(num(2), atanh(quo(num(1), num(3)))) })
	pi  = sync.OnceValue(func() *big.Float {
		a := mul(num(16), atanSmall(quo(num(1), num(5))))
		return sub(a, mul(num(4), atanSmall(quo(num(1), num(239)))))
	})
)

// bigLog returns the natural logarithm of a positive x.
func bigLog(x float64) *big.Float {
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = m*2, e-1
	}
	a := num(m)
	fraction := mul(num(2), atanh(quo(sub(a, num(1)), add(a, num(1)))))
	return add(fraction, mul(num(float64(e)), ln2()))
}

// bigExp returns e to the power of x.
func bigExp(x *big.Float) float64 {
	f, _ := x.Float64()
	switch {
	case f > 710:
		return math.Inf(1)
	case f < -746:
		return 0
	}
	k := math.Round(f / math.Ln2)
	r := sub(x, mul(num(k), ln2()))
	sum, term := num(1), num(1)
	for n := 1.0; ; n++ {
		term = quo(mul(term, r), num(n))
		if small(term) {
			break
		}
		sum = add(sum, term)
	}
	f, _ = sum.SetMantExp(sum, int(k)).Float64()
	return f
}

// power returns x to the power of y.
func power(x, y float64) float64 {
	whole := math.Trunc(y) == y
	odd := whole && math.Mod(y, 2) != 0
	size, sign := math.Abs(x), 1.0
	if odd && math.Signbit(x) {
		sign = -1
	}
	switch {
	case y == 0 || x == 1:
		return 1
	case math.IsNaN(x) || math.IsNaN(y):
		return math.NaN()
	case math.IsInf(y, 0) && size == 1:
		return 1
	case math.IsInf(y, 0):
		return limit(size > 1 == (y > 0))
	case x == 0 || math.IsInf(x, 0):
		return sign * limit(x != 0 == (y > 0))
	case x < 0 && !whole:
		return math.NaN()
	case whole && math.Abs(y) <= 64:
		return wholePower(x, int(y))
	}
	return sign * bigExp(mul(num(y), bigLog(size)))
}

// limit returns infinity or zero.
func limit(infinite bool) float64 {
	if infinite {
		return math.Inf(1)
	}
	return 0
}

// wholePower multiplies, so that what has an exact result gets it.
func wholePower(x float64, n int) float64 {
	p := num(1)
	for range max(n, -n) {
		p = mul(p, num(x))
	}
	if n < 0 {
		p = quo(num(1), p)
	}
	f, _ := p.Float64()
	return f
}

// sinCos returns sine and cosine. Beyond 2^60 they mean nothing, and are those of 0.
func sinCos(x float64) (sin, cos float64) {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return math.NaN(), math.NaN()
	}
	if math.Abs(x) > 1<<60 {
		return 0, 1
	}
	half := quo(pi(), num(2))
	turns, _ := quo(num(x), half).Float64()
	k := math.Round(turns)
	r := sub(num(x), mul(num(k), half))
	s, c := num(0), num(1)
	term := num(1)
	for n := 1; ; n++ {
		term = quo(mul(term, r), num(float64(n)))
		if small(term) {
			break
		}
		signed := term
		if n&2 != 0 {
			signed = zero().Neg(term)
		}
		if n&1 == 1 {
			s = add(s, signed)
		} else {
			c = add(c, signed)
		}
	}
	sin, _ = s.Float64()
	cos, _ = c.Float64()
	switch int64(k) & 3 {
	case 1:
		sin, cos = cos, -sin
	case 2:
		sin, cos = -sin, -cos
	case 3:
		sin, cos = -cos, sin
	}
	return sin, cos
}

// bigAtan returns the arc tangent; halving the angle three times makes the series short.
func bigAtan(x *big.Float) *big.Float {
	for range 3 {
		root := zero().Sqrt(add(num(1), mul(x, x)))
		x = quo(x, add(num(1), root))
	}
	return mul(num(8), atanSmall(x))
}

func atan(x float64) float64 {
	switch {
	case math.IsNaN(x) || x == 0:
		return x
	case math.IsInf(x, 0):
		return math.Copysign(math.Pi/2, x)
	}
	f, _ := bigAtan(num(x)).Float64()
	return f
}

func atan2(y, x float64) float64 {
	switch {
	case math.IsNaN(x) || math.IsNaN(y):
		return math.NaN()
	case math.IsInf(x, 0) && math.IsInf(y, 0):
		return atan2(math.Copysign(1, y), math.Copysign(1, x))
	case y == 0 && !math.Signbit(x) || math.IsInf(x, 1):
		return math.Copysign(0, y)
	case y == 0 || math.IsInf(x, -1):
		return math.Copysign(math.Pi, y)
	case x == 0 || math.IsInf(y, 0):
		return math.Copysign(math.Pi/2, y)
	}
	a := bigAtan(quo(num(y), num(x)))
	if x < 0 {
		if y > 0 {
			a = add(a, pi())
		} else {
			a = sub(a, pi())
		}
	}
	f, _ := a.Float64()
	return f
}

func asin(x float64) float64 {
	switch {
	case math.IsNaN(x) || math.Abs(x) > 1:
		return math.NaN()
	case math.Abs(x) == 1:
		return math.Copysign(math.Pi/2, x)
	}
	a := num(x)
	f, _ := bigAtan(quo(a, zero().Sqrt(sub(num(1), mul(a, a))))).Float64()
	return f
}

func logarithm(x float64) float64 {
	if special, ok := specialLog(x); ok {
		return special
	}
	f, _ := bigLog(x).Float64()
	return f
}

// specialLog returns the logarithm of what has none that would have to be computed.
func specialLog(x float64) (f float64, ok bool) {
	switch {
	case x == 0:
		return math.Inf(-1), true
	case math.IsInf(x, 1):
		return x, true
	case math.IsNaN(x) || x < 0:
		return math.NaN(), true
	}
	return 0, false
}

func exponential(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return x
	case math.IsInf(x, 0):
		return limit(x > 0)
	}
	return bigExp(num(x))
}

// exact has the functions of one argument.
var exact = map[string]func(float64) float64{
	"exp": exponential, "log": logarithm, "atan": atan, "asin": asin,
	"acos": func(x float64) float64 {
		if math.IsNaN(x) || math.Abs(x) > 1 {
			return math.NaN()
		}
		return math.Pi/2 - asin(x)
	},
	"log10": func(x float64) float64 {
		if special, ok := specialLog(x); ok {
			return special
		}
		f, _ := quo(bigLog(x), bigLog(10)).Float64()
		return f
	},
	"sin":  func(x float64) float64 { s, _ := sinCos(x); return s },
	"cos":  func(x float64) float64 { _, c := sinCos(x); return c },
	"tan":  func(x float64) float64 { s, c := sinCos(x); return s / c },
	"sinh": func(x float64) float64 { return (exponential(x) - exponential(-x)) / 2 },
	"cosh": func(x float64) float64 { return (exponential(x) + exponential(-x)) / 2 },
	"tanh": func(x float64) float64 {
		if math.Abs(x) > 20 {
			return math.Copysign(1, x)
		}
		a, b := exponential(x), exponential(-x)
		return (a - b) / (a + b)
	},
}
