package lua

import (
	"math"
	"strconv"
	"strings"
)

// directive is one conversion specification of string.format, which follows C's printf without %p
// and length modifiers.
type directive struct {
	minus, plus, space, alternate, zero bool // the flags "-", "+", " ", "#" and "0"
	width, precision                    int  // precision is -1 if absent
}

const (
	maxFlags         = 5
	longFormatString = 100 // without a precision, a string of at least this length is copied verbatim
)

// format implements string.format.
func format(l *nativeCall) []value {
	layout := l.checkString(1)
	l.runtime.allocate(len(layout))
	var b strings.Builder
	arg := 1
	for layout != "" {
		text, rest, found := strings.Cut(layout, "%")
		b.WriteString(text)
		layout = rest
		if !found {
			break
		}
		if strings.HasPrefix(layout, "%") {
			b.WriteByte('%')
			layout = layout[1:]
			continue
		}
		arg++
		l.charge(10)
		if l.argCount() < arg {
			l.argError(arg, "no value")
		}
		var d directive
		layout = d.parse(l, layout)
		verb := byte(0)
		if layout != "" {
			verb, layout = layout[0], layout[1:]
		}
		before := b.Len()
		d.write(l, &b, verb, arg)
		longString := (verb == 's' || verb == 'q') && b.Len()-before > longFormatString
		if !longString { // write has already charged for a long string
			l.runtime.chargeExtra(b.Len() - before)
			l.runtime.allocate(b.Len() - before)
		}
	}
	l.chargeRead(b.Len())
	return valueList(b.String())
}

// parse parses the flags, width and precision at the start of s, and returns the rest, which starts
// with the verb.
func (d *directive) parse(l *nativeCall, s string) (rest string) {
	rest = strings.TrimLeft(s, "-+ #0")
	flags := s[:len(s)-len(rest)]
	if len(flags) > maxFlags {
		l.fail("invalid format (repeated flags)")
	}
	d.minus = strings.Contains(flags, "-")
	d.plus = strings.Contains(flags, "+")
	d.space = strings.Contains(flags, " ")
	d.alternate = strings.Contains(flags, "#")
	d.zero = strings.Contains(flags, "0")
	d.width, rest = twoDigits(rest)
	d.precision = -1
	if strings.HasPrefix(rest, ".") {
		d.precision, rest = twoDigits(rest[1:])
	}
	if rest != "" && '0' <= rest[0] && rest[0] <= '9' {
		l.fail("invalid format (width or precision too long)")
	}
	return rest
}

// twoDigits reads a number of up to two digits.
func twoDigits(s string) (n int, rest string) {
	for range 2 {
		if s == "" || s[0] < '0' || s[0] > '9' {
			break
		}
		n, s = 10*n+int(s[0]-'0'), s[1:]
	}
	return n, s
}

// write formats argument arg according to the directive and its verb.
func (d *directive) write(l *nativeCall, b *strings.Builder, verb byte, arg int) {
	switch verb {
	case 'c':
		n := l.checkInteger(arg)
		if n != int(int32(n)) {
			n = 0
		}
		d.pad(b, "", cString(string([]byte{byte(n)})))
	case 'd', 'i':
		n := l.checkInteger(arg)
		sign, u := d.sign(n < 0), uint64(n)
		if n < 0 {
			u = -u
		}
		d.writeInteger(b, sign, strconv.FormatUint(u, 10))
	case 'u':
		d.writeInteger(b, "", strconv.FormatUint(toUint(l.checkNumber(arg)), 10))
	case 'o':
		s := strconv.FormatUint(toUint(l.checkNumber(arg)), 8)
		if d.alternate && s != "0" {
			s = "0" + s
		}
		d.writeInteger(b, "", s)
	case 'x', 'X':
		s, prefix := strconv.FormatUint(toUint(l.checkNumber(arg)), 16), ""
		if d.alternate && s != "0" {
			prefix = "0x"
		}
		if verb == 'X' {
			s, prefix = strings.ToUpper(s), strings.ToUpper(prefix)
		}
		d.writeInteger(b, prefix, s)
	case 'e', 'E', 'f', 'g', 'G':
		d.writeFloat(b, verb, l.checkNumber(arg))
	case 's':
		s := l.checkString(arg)
		l.chargeBytes(len(s))
		if d.precision < 0 && len(s) >= longFormatString {
			b.WriteString(s)
			return
		}
		s = cString(s)
		if d.precision >= 0 {
			s = s[:min(d.precision, len(s))]
		}
		d.zero = false
		d.pad(b, "", s)
	case 'q':
		s := l.checkString(arg)
		l.runtime.chargeExtra(len(s) / 4)
		l.runtime.allocate(len(`\000`) * len(s))
		quote(b, s)
	default:
		l.fail("invalid option '%%%s' to 'format'", cString(string([]byte{verb})))
	}
}

// cString returns s up to its first zero byte, which is all that C sees of it.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// toUint converts a number to an unsigned integer as C does on x86.
func toUint(f float64) uint64 {
	if f >= 1<<63 {
		return uint64(toInt(f-1<<63)) ^ 1<<63
	}
	return uint64(toInt(f))
}

func (d *directive) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.plus:
		return "+"
	case d.space:
		return " "
	}
	return ""
}

// writeInteger writes the sign or prefix of an integer, followed by its digits.
func (d *directive) writeInteger(b *strings.Builder, prefix, digits string) {
	if d.precision >= 0 {
		d.zero = false
		if digits == "0" {
			digits = ""
		}
		digits = strings.Repeat("0", max(d.precision-len(digits), 0)) + digits
	}
	d.pad(b, prefix, digits)
}

func (d *directive) writeFloat(b *strings.Builder, verb byte, f float64) {
	sign := d.sign(math.Signbit(f) || math.IsNaN(f)) // NaN prints as "-nan", as with C on x86
	precision := d.precision
	if precision < 0 {
		precision = 6
	}
	var s string
	lowerVerb := verb | 0x20 // this bit makes an ASCII letter lower case
	f = math.Abs(f)
	switch {
	case math.IsNaN(f):
		s, d.zero = "nan", false
	case math.IsInf(f, 0):
		s, d.zero = "inf", false
	case verb == 'g' || verb == 'G':
		precision = max(precision, 1)
		s = strconv.FormatFloat(f, 'g', precision, 64)
	default:
		s = strconv.FormatFloat(f, lowerVerb, precision, 64)
	}
	if d.alternate && s != "nan" && s != "inf" {
		s = withPoint(s, lowerVerb == 'g', precision)
	}
	if verb < 'a' { // %E or %G
		s = strings.ToUpper(s)
	}
	d.pad(b, sign, s)
}

// withPoint applies the flag #, which forces a decimal point. If significant is set (%g), it also
// keeps trailing zeros.
func withPoint(s string, significant bool, precision int) string {
	digits, exponent := s, ""
	if i := strings.IndexByte(s, 'e'); i >= 0 {
		digits, exponent = s[:i], s[i:]
	}
	if !strings.Contains(digits, ".") {
		digits += "."
	}
	if significant {
		n := len(strings.TrimLeft(strings.Replace(digits, ".", "", 1), "0"))
		if n == 0 {
			n = 1 // the number 0 has one significant digit
		}
		digits += strings.Repeat("0", max(precision-n, 0))
	}
	return digits + exponent
}

// pad writes prefix and text, padded to the directive's width.
func (d *directive) pad(b *strings.Builder, prefix, text string) {
	n := max(d.width-len(prefix)-len(text), 0)
	switch {
	case d.minus:
		text += strings.Repeat(" ", n)
	case d.zero:
		text = strings.Repeat("0", n) + text
	default:
		prefix = strings.Repeat(" ", n) + prefix
	}
	b.WriteString(prefix)
	b.WriteString(text)
}

// quote implements %q. It writes a string as a Lua literal.
func quote(b *strings.Builder, s string) {
	b.WriteByte('"')
	for _, c := range []byte(s) {
		switch c {
		case '"', '\\', '\n':
			b.WriteByte('\\')
			b.WriteByte(c)
		case '\r':
			b.WriteString(`\r`)
		case 0:
			b.WriteString(`\000`)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
}
