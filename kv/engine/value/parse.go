package value

import (
	"errors"
	"math"
	"math/big"
	"strconv"
)

// ParseInt parses a 64-bit integer as Redis's string2ll does. It rejects spaces, a plus sign,
// leading zeros and -0.
func ParseInt(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 20 { // the length of the smallest int64
		return 0, false
	}
	digits, neg := b, false
	if b[0] == '-' {
		digits, neg = b[1:], true
	}
	if len(digits) == 0 || (digits[0] == '0' && len(b) > 1) {
		return 0, false
	}
	var n uint64
	for _, c := range digits {
		d := uint64(c - '0')
		if d > 9 || n > (math.MaxUint64-d)/10 {
			return 0, false
		}
		n = n*10 + d
	}
	switch {
	case neg && n <= 1<<63:
		return -int64(n), true
	case !neg && n <= math.MaxInt64:
		return int64(n), true
	}
	return 0, false
}

// floatPrec is the precision of the x87 long double that Redis adds with, so
// that INCRBYFLOAT gives the same digits.
const floatPrec = 64

// maxFloatExp is the largest binary exponent of a long double.
const maxFloatExp = 16384

// MaxFloatText is the longest text that Redis accepts for a long double. It also bounds the work of
// parsing.
const MaxFloatText = 5 * 1024

// parseFloat parses a number for INCRBYFLOAT. It reports infinity separately, because big.Float
// arithmetic on infinities can panic.
func parseFloat(b []byte) (f *big.Float, inf, ok bool) {
	if len(b) == 0 || len(b) > MaxFloatText {
		return nil, false, false
	}
	for _, c := range b {
		// Go accepts underscores and an octal prefix, but C does not. A b may be a hexadecimal
		// digit; as a binary prefix it fails below.
		if c == '_' || c == 'o' || c == 'O' || c <= ' ' {
			return nil, false, false
		}
	}
	if !hasBoundedExponent(b) {
		return nil, false, false
	}
	// Detect the base only for hexadecimal input. Otherwise Go would accept prefixes such as 0b.
	base := 10
	if isHexadecimal(b) {
		base = 0
	}
	f, _, err := big.ParseFloat(string(b), base, floatPrec, big.ToNearestEven)
	if err != nil {
		return nil, false, false
	}
	if f.IsInf() {
		return f, true, true
	}
	if f.MantExp(nil) > maxFloatExp {
		return nil, false, false
	}
	return f, false, true
}

func isHexadecimal(b []byte) bool {
	if len(b) > 0 && (b[0] == '-' || b[0] == '+') {
		b = b[1:]
	}
	return len(b) > 2 && b[0] == '0' && (b[1] == 'x' || b[1] == 'X')
}

// hasBoundedExponent reports whether the exponent of a number is small enough to compute with.
func hasBoundedExponent(b []byte) bool {
	for i := len(b) - 1; i >= 0; i-- {
		switch b[i] {
		case 'e', 'E', 'p', 'P':
			n, err := strconv.Atoi(string(b[i+1:]))
			isHexDigit := isHexadecimal(b) && b[i]|0x20 == 'e' // in either case
			return isHexDigit || err != nil || (n < 10000 && n > -10000)
		}
	}
	return true
}

// formatFloat formats f as Redis formats a long double in replies: with 17 decimals, and without
// trailing zeros.
func formatFloat(f *big.Float) []byte {
	s := f.Append(nil, 'f', 17)
	for s[len(s)-1] == '0' {
		s = s[:len(s)-1]
	}
	if s[len(s)-1] == '.' {
		s = s[:len(s)-1]
	}
	if string(s) == "-0" {
		return s[1:]
	}
	return s
}

// AddFloat adds two numbers in text form and returns the sum as Redis formats it. A nil old counts
// as 0. The error is ErrOldNotFloat, ErrNotFloat or ErrNaN.
func AddFloat(old, delta []byte) ([]byte, error) {
	a, aInf, ok := new(big.Float).SetPrec(floatPrec), false, true
	if old != nil {
		a, aInf, ok = parseFloat(old)
	}
	if !ok {
		return nil, ErrOldNotFloat
	}
	b, bInf, ok := parseFloat(delta)
	if !ok {
		return nil, ErrNotFloat
	}
	if aInf || bInf {
		return nil, ErrNaN
	}
	sum := new(big.Float).SetPrec(floatPrec).Add(a, b)
	if sum.MantExp(nil) > maxFloatExp {
		return nil, ErrNaN
	}
	return formatFloat(sum), nil
}

// AddFloat returns these errors. Their texts are not sent to clients.
var (
	ErrOldNotFloat = errors.New("the old value is not a number")
	ErrNotFloat    = errors.New("the increment is not a number")
	ErrNaN         = errors.New("the sum is NaN or infinite")
)
