package value

import "math/big"

// ParseFloat parses a number with the precision of the x87 long double, which Redis uses for
// INCRBYFLOAT and INCREX. The result may be infinite.
func ParseFloat(b []byte) (f *big.Float, ok bool) {
	f, _, ok = parseFloat(b)
	return f, ok
}

// FormatFloat formats a number as AddFloat does.
func FormatFloat(f *big.Float) []byte { return formatFloat(f) }

// LargestFloat returns the largest finite long double: (1 - 2^-floatPrec) * 2^maxFloatExp.
func LargestFloat() *big.Float {
	one := new(big.Float).SetPrec(floatPrec).SetInt64(1)
	below := new(big.Float).SetPrec(floatPrec).SetMantExp(one, -floatPrec)
	return below.SetMantExp(below.Sub(one, below), maxFloatExp)
}

// AddFloatClamped adds two finite numbers and clamps the sum to [low, high]. outside reports
// whether the sum was clamped or is infinite.
func AddFloatClamped(old, delta, low, high *big.Float) (sum *big.Float, outside bool) {
	sum = new(big.Float).SetPrec(floatPrec).Add(old, delta)
	if sum.MantExp(nil) > maxFloatExp {
		sum.SetInf(sum.Signbit())
	}
	switch {
	case sum.Cmp(high) > 0:
		return high, true
	case sum.Cmp(low) < 0:
		return low, true
	}
	return sum, sum.IsInf()
}

// AddIntClamped is like AddFloatClamped for integers. A sum that overflows is clamped too.
func AddIntClamped(old, delta, low, high int64) (sum int64, outside bool) {
	sum = old + delta
	overflow := (sum > old) != (delta > 0) && delta != 0 // the sum has wrapped around
	switch {
	case overflow && delta > 0, !overflow && sum > high:
		return high, true
	case overflow, sum < low:
		return low, true
	}
	return sum, false
}
