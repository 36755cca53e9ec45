package lua

import (
	"math"
	"math/big"
	"sync"
)

// Package math implements some functions with different instructions on each CPU, so their last
// digit may differ between replicas. This file computes them with big.Float, at a higher precision
// than float64, and rounds once.

// precision is the precision of the computation in bits, and exactSteps is the cost of one call.
const (
	precision  = 160
	exactSteps = 600
)

func bigFloat(f float64) *big.Float  { return new(big.Float).SetPrec(precision).SetFloat64(f) }
func bigZero() *big.Float            { return new(big.Float).SetPrec(precision) }
func mul(a, b *big.Float) *big.Float { return bigZero().Mul(a, b) }
func add(a, b *big.Float) *big.Float { return bigZero().Add(a, b) }
func sub(a, b *big.Float) *big.Float { return bigZero().Sub(a, b) }
func quo(a, b *big.Float) *big.Float { return bigZero().Quo(a, b) }

// negligible reports whether a term of a series is too small to affect the sum.
func negligible(term *big.Float) bool { return term.Sign() == 0 || term.MantExp(nil) < -precision }

// atanh returns the inverse hyperbolic tangent of x, which must be small: x + x³/3 + x⁵/5 ...
func atanh(x *big.Float) *big.Float { return oddSeries(x, mul(x, x)) }

// atanSmall returns the arc tangent of x, which must be small: x - x³/3 + x⁵/5 ...
func atanSmall(x *big.Float) *big.Float { return oddSeries(x, bigZero().Neg(mul(x, x))) }

// oddSeries returns x + x·square/3 + x·square²/5 + ...
func oddSeries(x, square *big.Float) *big.Float {
	sum, power := bigZero().Set(x), bigZero().Set(x)
	for n := 3.0; ; n += 2 {
		power = mul(power, square)
		term := quo(power, bigFloat(n))
		if negligible(term) {
			return sum
		}
		sum = add(sum, term)
	}
}

// ln2 and pi return these constants. pi uses Machin's formula.
var (
	ln2 = sync.OnceValue(func() *big.Float { return mul(bigFloat(2), atanh(quo(bigFloat(1), bigFloat(3)))) })
	pi  = sync.OnceValue(func() *big.Float {
		a := mul(bigFloat(16), atanSmall(quo(bigFloat(1), bigFloat(5))))
		return sub(a, mul(bigFloat(4), atanSmall(quo(bigFloat(1), bigFloat(239)))))
	})
)

// bigLog returns the natural logarithm of a positive x.
func bigLog(x float64) *big.Float {
	// With x = m·2^e and m near 1, ln x = 2·atanh((m-1)/(m+1)) + e·ln 2.
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = m*2, e-1
	}
	a := bigFloat(m)
	fraction := mul(bigFloat(2), atanh(quo(sub(a, bigFloat(1)), add(a, bigFloat(1)))))
	return add(fraction, mul(bigFloat(float64(e)), ln2()))
}

// bigExp returns e to the power of x.
func bigExp(x *big.Float) float64 {
	f, _ := x.Float64()
	switch {
	case f > 710: // overflows a float64
		return math.Inf(1)
	case f < -746: // underflows a float64
		return 0
	}
	// With x = k·ln 2 + r, e^x = 2^k·e^r, and the Taylor series of e^r converges quickly.
	k := math.Round(f / math.Ln2)
	r := sub(x, mul(bigFloat(k), ln2()))
	sum, term := bigFloat(1), bigFloat(1)
	for n := 1.0; ; n++ {
		term = quo(mul(term, r), bigFloat(n))
		if negligible(term) {
			break
		}
		sum = add(sum, term)
	}
	f, _ = sum.SetMantExp(sum, int(k)).Float64()
	return f
}

// power returns x to the power of y.
func power(x, y float64) float64 {
	isInteger := math.Trunc(y) == y
	odd := isInteger && math.Mod(y, 2) != 0
	magnitude, sign := math.Abs(x), 1.0
	if odd && math.Signbit(x) {
		sign = -1
	}
	switch {
	case y == 0 || x == 1:
		return 1
	case math.IsNaN(x) || math.IsNaN(y):
		return math.NaN()
	case math.IsInf(y, 0) && magnitude == 1:
		return 1
	case math.IsInf(y, 0):
		return infOrZero((magnitude > 1) == (y > 0))
	case x == 0 || math.IsInf(x, 0):
		return sign * infOrZero((x != 0) == (y > 0))
	case x < 0 && !isInteger:
		return math.NaN()
	case isInteger && math.Abs(y) <= 64:
		return integerPower(x, int(y))
	}
	return sign * bigExp(mul(bigFloat(y), bigLog(magnitude)))
}

// infOrZero returns +Inf if infinite is set, and otherwise 0.
func infOrZero(infinite bool) float64 {
	if infinite {
		return math.Inf(1)
	}
	return 0
}

// integerPower computes x^n by repeated multiplication, so that an exact result stays exact.
func integerPower(x float64, n int) float64 {
	p := bigFloat(1)
	for range max(n, -n) {
		p = mul(p, bigFloat(x))
	}
	if n < 0 {
		p = quo(bigFloat(1), p)
	}
	f, _ := p.Float64()
	return f
}

// sinCos returns the sine and cosine of x. If x is beyond 2^60, a result would be meaningless, so
// it returns 0 and 1.
func sinCos(x float64) (sin, cos float64) {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return math.NaN(), math.NaN()
	}
	if math.Abs(x) > 1<<60 {
		return 0, 1
	}
	// With x = k·π/2 + r, sum the Taylor series of sin r and cos r, and then rotate by k quarter
	// turns.
	halfPi := quo(pi(), bigFloat(2))
	quarterTurns, _ := quo(bigFloat(x), halfPi).Float64()
	k := math.Round(quarterTurns)
	r := sub(bigFloat(x), mul(bigFloat(k), halfPi))
	s, c := bigFloat(0), bigFloat(1)
	term := bigFloat(1)
	for n := 1; ; n++ {
		term = quo(mul(term, r), bigFloat(float64(n)))
		if negligible(term) {
			break
		}
		signed := term
		if n&2 != 0 { // the terms 2, 3, 6, 7 ... are negative
			signed = bigZero().Neg(term)
		}
		if n&1 == 1 { // odd terms belong to the sine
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

// bigAtan returns the arc tangent of x. It first halves the angle three times, so that the series
// converges quickly.
func bigAtan(x *big.Float) *big.Float {
	for range 3 {
		root := bigZero().Sqrt(add(bigFloat(1), mul(x, x)))
		x = quo(x, add(bigFloat(1), root))
	}
	return mul(bigFloat(8), atanSmall(x))
}

func atan(x float64) float64 {
	switch {
	case math.IsNaN(x) || x == 0:
		return x
	case math.IsInf(x, 0):
		return math.Copysign(math.Pi/2, x)
	}
	f, _ := bigAtan(bigFloat(x)).Float64()
	return f
}

func atan2(y, x float64) float64 {
	switch {
	case math.IsNaN(x) || math.IsNaN(y):
		return math.NaN()
	case math.IsInf(x, 0) && math.IsInf(y, 0):
		return atan2(math.Copysign(1, y), math.Copysign(1, x))
	case (y == 0 && !math.Signbit(x)) || math.IsInf(x, 1):
		return math.Copysign(0, y)
	case y == 0 || math.IsInf(x, -1):
		return math.Copysign(math.Pi, y)
	case x == 0 || math.IsInf(y, 0):
		return math.Copysign(math.Pi/2, y)
	}
	a := bigAtan(quo(bigFloat(y), bigFloat(x)))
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
	a := bigFloat(x)
	f, _ := bigAtan(quo(a, bigZero().Sqrt(sub(bigFloat(1), mul(a, a))))).Float64()
	return f
}

func logarithm(x float64) float64 {
	if special, ok := specialLog(x); ok {
		return special
	}
	f, _ := bigLog(x).Float64()
	return f
}

// specialLog returns the logarithm of zero, infinity, NaN or a negative number. ok is false for all
// other x.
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
		return infOrZero(x > 0)
	}
	return bigExp(bigFloat(x))
}

// exactFunctions holds the functions of the math library that take one argument and are computed in
// this file.
var exactFunctions = map[string]func(float64) float64{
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
		if math.Abs(x) > 20 { // the result rounds to ±1
			return math.Copysign(1, x)
		}
		a, b := exponential(x), exponential(-x)
		return (a - b) / (a + b)
	},
}
