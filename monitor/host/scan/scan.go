package scan

import "math"

// MaxFileSize limits how many bytes of a file are read. The largest real file, /proc/stat on a
// machine with hundreds of cores, is much smaller.
const MaxFileSize = 4 << 20

// Line returns the first line of b, without the newline, and the rest.
func Line(b []byte) (line, rest []byte) {
	for i, c := range b {
		if c == '\n' {
			return b[:i], b[i+1:]
		}
	}
	return b, nil
}

// Field skips blanks and returns the next word and the rest.
func Field(b []byte) (field, rest []byte) {
	start := 0
	for start < len(b) && isBlank(b[start]) {
		start++
	}
	end := start
	for end < len(b) && !isBlank(b[end]) {
		end++
	}
	return b[start:end], b[end:]
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\r' }

// Number parses the decimal digits at the start of b, up to the first other byte. Numbers
// that are too large become the largest uint64.
func Number(b []byte) uint64 {
	var n uint64
	for _, c := range b {
		if c < '0' || c > '9' {
			break
		}
		d := uint64(c - '0')
		if n > (math.MaxUint64-d)/10 {
			return math.MaxUint64
		}
		n = n*10 + d
	}
	return n
}

// NextNumber parses the next field as a number.
func NextNumber(b []byte) (uint64, []byte) {
	f, rest := Field(b)
	return Number(f), rest
}

// Decimal parses a decimal fraction such as "0.52" without allocating.
func Decimal(b []byte) float64 {
	whole, i := Number(b), 0
	for i < len(b) && b[i] >= '0' && b[i] <= '9' {
		i++
	}
	v := float64(whole)
	if i >= len(b) || b[i] != '.' {
		return v
	}
	scale := 0.1
	for _, c := range b[i+1:] {
		if c < '0' || c > '9' {
			break
		}
		v += float64(c-'0') * scale
		scale /= 10
	}
	return v
}

// IsNumber reports whether b consists of decimal digits.
func IsNumber(b []byte) bool {
	for _, c := range b {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(b) > 0
}

// ReuseString returns old if it equals b, and a new string otherwise. Names rarely change between
// samples, so this usually avoids an allocation.
func ReuseString(old string, b []byte) string {
	if old == string(b) {
		return old
	}
	return string(b)
}

// Grow returns s with one more element. If there is spare capacity, the new element keeps its
// contents from an earlier sample, so that ReuseString can reuse its name.
func Grow[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	var zero T
	return append(s, zero)
}

// CutColon splits "  eth0:123 ..." at the colon and trims the name.
func CutColon(line []byte) (name, rest []byte, ok bool) {
	for i, c := range line {
		if c == ':' {
			name, _ = Field(line[:i])
			return name, line[i+1:], true
		}
	}
	return nil, nil, false
}

// HasPrefix reports whether b begins with p.
func HasPrefix(b []byte, p string) bool { return len(b) >= len(p) && string(b[:len(p)]) == p }
