package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// null is cjson.null, the Lua value of JSON's null.
var null = &userdata{}

// jsonSettings are the settings of cjson. A script may change them, and they are reset for each
// run.
type jsonSettings struct {
	// An array is too sparse if its highest index exceeds both sparseSafe and sparseRatio times its
	// number of elements. It is then encoded as an object if convertSparse is set, and is otherwise
	// an error.
	convertSparse           bool
	sparseRatio, sparseSafe int

	encodeDepth   int // the maximum nesting
	decodeDepth   int
	digits        int    // significant digits of an encoded number
	encodeInvalid string // how NaN and infinity are encoded: "null", "true" (as is) or "false" (an error)
	decodeInvalid bool   // accept numbers that strict JSON forbids, such as hexadecimal numbers
}

var jsonDefaults = jsonSettings{sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, digits: 14, encodeInvalid: "false", decodeInvalid: true}

// jsonLibrary returns the library cjson.
func (r *Runtime) jsonLibrary() library {
	depthSetter := func(setting *int) func(l *nativeCall) []value {
		return func(l *nativeCall) []value {
			if n := l.optInteger(1, *setting); n < 1 || n > 1000 {
				l.argError(1, "expected integer between 1 and 1000")
			} else {
				*setting = n
			}
			return valueList(float64(*setting))
		}
	}
	s := &r.jsonSettings
	return library{
		"encode":                 r.encodeJSON,
		"decode":                 r.decodeJSON,
		"new":                    func(l *nativeCall) []value { return valueList(r.globals.get("cjson")) },
		"encode_keep_buffer":     func(l *nativeCall) []value { return valueList(true) },
		"encode_max_depth":       depthSetter(&s.encodeDepth),
		"decode_max_depth":       depthSetter(&s.decodeDepth),
		"encode_invalid_numbers": s.setEncodeInvalid,
		"encode_number_precision": func(l *nativeCall) []value {
			s.digits = l.optInteger(1, s.digits)
			if s.digits < 1 || s.digits > 16 {
				s.digits = jsonDefaults.digits
				l.argError(1, "expected integer between 1 and 16")
			}
			return valueList(float64(s.digits))
		},
		"encode_sparse_array": func(l *nativeCall) []value {
			if l.arg(1) != nil {
				s.convertSparse = isTruthy(l.arg(1))
			}
			s.sparseRatio, s.sparseSafe = l.optInteger(2, s.sparseRatio), l.optInteger(3, s.sparseSafe)
			return valueList(s.convertSparse, float64(s.sparseRatio), float64(s.sparseSafe))
		},
		"decode_invalid_numbers": func(l *nativeCall) []value {
			if l.arg(1) != nil {
				s.decodeInvalid = isTruthy(l.arg(1))
			}
			return valueList(s.decodeInvalid)
		},
	}
}

// setEncodeInvalid implements cjson.encode_invalid_numbers.
func (s *jsonSettings) setEncodeInvalid(l *nativeCall) []value {
	switch v := l.arg(1).(type) {
	case bool, string:
		s.encodeInvalid = rawToString(v)
	}
	return valueList(s.encodeInvalid)
}

func (r *Runtime) encodeJSON(l *nativeCall) []value {
	if l.argCount() != 1 {
		l.argError(1, "expected 1 argument")
	}
	w := jsonWriter{runtime: r, call: l}
	w.value(l.arg(1), 0 /* depth */)
	return valueList(w.b.String())
}

// jsonWriter encodes a Lua value as JSON.
type jsonWriter struct {
	runtime *Runtime
	call    *nativeCall
	b       strings.Builder
}

func (w *jsonWriter) value(v value, depth int) {
	w.runtime.charge(1)
	w.runtime.allocate(scalarBytes)
	switch v := v.(type) {
	case string:
		w.string(v)
	case float64:
		w.number(v)
	case bool:
		w.b.WriteString(rawToString(v))
	case *table:
		depth++
		if depth > w.runtime.jsonSettings.encodeDepth {
			w.call.fail("Cannot serialise, excessive depth (%d)", depth)
		}
		if n := w.arrayLength(v); n > 0 {
			w.array(v, n, depth)
		} else {
			w.object(v, depth)
		}
	default:
		if v != nil && v != value(null) {
			w.call.fail("Cannot serialise %s: type not supported", typeName(v))
		}
		w.b.WriteString("null")
	}
}

func (w *jsonWriter) number(f float64) {
	w.runtime.chargeExtra(4)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		switch w.runtime.jsonSettings.encodeInvalid {
		case "null":
			w.b.WriteString("null")
		case "true":
			w.b.WriteString(formatG(f, 14))
		default:
			w.call.fail("Cannot serialise number: must not be NaN or Inf")
		}
		return
	}
	w.b.WriteString(formatG(f, w.runtime.jsonSettings.digits))
}

// arrayLength returns the length of the JSON array for a table, or 0 if the table must be encoded
// as an object.
func (w *jsonWriter) arrayLength(t *table) int {
	maxIndex, n := 0.0, 0
	isArray := true
	w.runtime.chargeTraversal(t)
	t.each(func(key, _ value) bool {
		f, ok := key.(float64)
		isArray = ok && f >= 1 && math.Trunc(f) == f
		if isArray {
			maxIndex = max(maxIndex, f)
			n++
		}
		w.runtime.charge(1)
		return isArray
	})
	s := &w.runtime.jsonSettings
	if !isArray || n == 0 {
		return 0
	}
	if s.sparseRatio > 0 && maxIndex > float64(n*s.sparseRatio) && maxIndex > float64(s.sparseSafe) {
		if !s.convertSparse {
			w.call.fail("Cannot serialise table: excessively sparse array")
		}
		return 0
	}
	return toInt(maxIndex)
}

func (w *jsonWriter) array(t *table, n, depth int) {
	w.b.WriteByte('[')
	for i := 1; i <= n; i++ {
		if i > 1 {
			w.b.WriteByte(',')
		}
		w.value(t.at(i), depth)
	}
	w.b.WriteByte(']')
}

func (w *jsonWriter) object(t *table, depth int) {
	w.b.WriteByte('{')
	first := true
	t.each(func(key, v value) bool {
		if !first {
			w.b.WriteByte(',')
		}
		first = false
		switch key := key.(type) {
		case float64:
			w.b.WriteByte('"')
			w.number(key)
			w.b.WriteByte('"')
		case string:
			w.string(key)
		default:
			w.call.fail("Cannot serialise %s: table key must be a number or string", typeName(key))
		}
		w.b.WriteByte(':')
		w.value(v, depth)
		return true
	})
	w.b.WriteByte('}')
}

func (w *jsonWriter) string(s string) {
	w.runtime.chargeBytes(len(s))
	w.runtime.chargeExtra(len(s) / 8)
	w.b.WriteByte('"')
	for _, c := range []byte(s) {
		if c < ' ' || c == 0x7f || c == '"' || c == '\\' || c == '/' {
			w.runtime.chargeExtra(2)
			w.runtime.allocate(len(`\u000`))
		}
		switch c {
		case '"', '\\', '/':
			w.b.WriteByte('\\')
			w.b.WriteByte(c)
		case '\b':
			w.b.WriteString(`\b`)
		case '\t':
			w.b.WriteString(`\t`)
		case '\n':
			w.b.WriteString(`\n`)
		case '\f':
			w.b.WriteString(`\f`)
		case '\r':
			w.b.WriteString(`\r`)
		default:
			if c < ' ' || c == 0x7f {
				fmt.Fprintf(&w.b, `\u%04x`, c)
			} else {
				w.b.WriteByte(c)
			}
		}
	}
	w.b.WriteByte('"')
}

func (r *Runtime) decodeJSON(l *nativeCall) []value {
	if l.argCount() != 1 {
		l.argError(1, "expected 1 argument")
	}
	d := jsonReader{runtime: r, call: l, s: l.checkString(1)}
	r.chargeBytes(len(d.s))
	r.chargeExtra(len(d.s) / 8)
	if len(d.s) > 1 && (d.s[0] == 0 || d.s[1] == 0) {
		l.fail("JSON parser does not support UTF-16 or UTF-32")
	}
	v := d.value(0 /* depth */)
	d.skipSpace()
	if d.pos < len(d.s) {
		d.expected("the end")
	}
	return valueList(v)
}

// jsonReader decodes the JSON text s into Lua values.
type jsonReader struct {
	runtime *Runtime
	call    *nativeCall
	s       string
	pos     int
}

func (d *jsonReader) skipSpace() {
	for d.pos < len(d.s) && strings.IndexByte(" \t\r\n", d.s[d.pos]) >= 0 {
		d.pos++
	}
}

// expected raises an error that names the expected token and the actual token.
func (d *jsonReader) expected(what string) {
	d.call.fail("Expected %s but found %s at character %d", what, tokenAt(d.s[d.pos:]), d.pos+1)
}

// tokenAt returns cjson's name for the token at the start of s.
func tokenAt(s string) string {
	if s == "" {
		return "T_END"
	}
	c := s[0]
	if i := strings.IndexByte(`{}[],:"`, c); i >= 0 {
		return [...]string{"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COMMA", "T_COLON", "T_STRING"}[i]
	}
	switch {
	case isDigit(c), c == '-' && len(s) > 1 && isDigit(s[1]):
		return "T_NUMBER"
	case c == '-':
		return "invalid number"
	case strings.HasPrefix(s, "true"), strings.HasPrefix(s, "false"):
		return "T_BOOLEAN"
	case strings.HasPrefix(s, "null"):
		return "T_NULL"
	}
	return "invalid token"
}

// accept skips whitespace, consumes c if it is the next character, and reports whether it was.
func (d *jsonReader) accept(c byte) bool {
	d.skipSpace()
	if d.pos < len(d.s) && d.s[d.pos] == c {
		d.pos++
		return true
	}
	return false
}

func (d *jsonReader) value(depth int) value {
	d.runtime.charge(itemSteps)
	d.skipSpace()
	if d.pos == len(d.s) {
		d.expected("value")
	}
	switch c := d.s[d.pos]; c {
	case '"':
		return d.string()
	case '[', '{':
		depth++
		if depth > d.runtime.jsonSettings.decodeDepth {
			d.call.fail("Found too many nested data structures (%d) at character %d", depth, d.pos+1)
		}
		d.pos++
		if c == '[' {
			return d.array(depth)
		}
		return d.object(depth)
	}
	for word, v := range map[string]value{"true": true, "false": false, "null": null} {
		if strings.HasPrefix(d.s[d.pos:], word) {
			d.pos += len(word)
			return v
		}
	}
	return d.number()
}

func (d *jsonReader) array(depth int) value {
	d.runtime.allocate(tableBytes)
	t := &table{}
	if d.accept(']') {
		return t
	}
	for i := 1; ; i++ {
		d.runtime.allocate(slotBytes)
		t.set(number(float64(i)), d.value(depth))
		if d.accept(']') {
			return t
		}
		if !d.accept(',') {
			d.expected("comma or array end")
		}
	}
}

func (d *jsonReader) object(depth int) value {
	d.runtime.allocate(tableBytes)
	t := &table{}
	if d.accept('}') {
		return t
	}
	for {
		d.runtime.allocate(itemBytes)
		d.skipSpace()
		if d.pos == len(d.s) || d.s[d.pos] != '"' {
			d.expected("object key string")
		}
		key := d.string()
		if !d.accept(':') {
			d.expected("colon")
		}
		t.set(key, d.value(depth))
		if d.accept('}') {
			return t
		}
		if !d.accept(',') {
			d.expected("comma or object end")
		}
	}
}

func (d *jsonReader) number() value {
	start := d.pos
	for d.pos < len(d.s) && strings.IndexByte(" \t\r\n,]}:", d.s[d.pos]) < 0 {
		d.pos++
	}
	word := d.s[start:d.pos]
	f, ok := parseNumber(word)
	if n := numberEnd(word); !ok && n > 0 { // only a prefix is a number; the rest is the next token
		word, d.pos = word[:n], start+n
		f, ok = parseNumber(word)
	}
	digits := strings.TrimLeft(word, "-")
	startsWithDigit := digits != "" && isDigit(digits[0])
	// Strict JSON allows a leading zero only before a fraction or an exponent.
	strict := startsWithDigit && (digits[0] != '0' || len(digits) == 1 || strings.IndexByte(".eE", digits[1]) >= 0)
	if !ok || word[0] == '.' || (!strict && !d.runtime.jsonSettings.decodeInvalid) {
		d.pos = start
		d.expected("value")
	}
	return f
}

// numberEnd returns the length of the number at the start of s, or 0 if there is none.
func numberEnd(s string) int {
	digits := func(i int) int {
		for i < len(s) && '0' <= s[i] && s[i] <= '9' {
			i++
		}
		return i
	}
	start := len(s) - len(strings.TrimPrefix(s, "-"))
	end := digits(start)
	if end == start {
		return 0
	}
	if end < len(s) && s[end] == '.' {
		end = digits(end + 1)
	}
	return end
}

// string reads a string whose opening quote comes next.
func (d *jsonReader) string() string {
	start := d.pos
	d.pos++
	plain := strings.IndexAny(d.s[d.pos:], `"\`)
	if plain >= 0 && d.s[d.pos+plain] == '"' { // most strings have no escapes
		s := d.s[d.pos : d.pos+plain]
		d.pos += plain + 1
		return s
	}
	var b []byte
	for d.pos < len(d.s) {
		c := d.s[d.pos]
		d.pos++
		switch {
		case c == '"':
			return string(b)
		case c != '\\':
			b = append(b, c)
			continue
		case d.pos == len(d.s):
			continue
		}
		c = d.s[d.pos]
		d.pos++
		if i := strings.IndexByte(`"\/bfnrt`, c); i >= 0 {
			b = append(b, "\"\\/\b\f\n\r\t"[i])
			continue
		}
		if c != 'u' {
			d.pos--
			d.call.fail("Expected value but found invalid escape code at character %d", d.pos)
		}
		b = utf8.AppendRune(b, d.codepoint())
	}
	d.pos = start
	d.call.fail("Expected value but found unexpected end of string at character %d", len(d.s)+1)
	return ""
}

// codepoint reads the digits after \u and, for a surrogate pair, the second escape.
func (d *jsonReader) codepoint() rune {
	escape := d.pos - 2
	c, ok := d.hex()
	if ok && c>>11 != 0xd800>>11 { // not a surrogate
		return c
	}
	if ok && c>>10 == 0xd800>>10 && strings.HasPrefix(d.s[d.pos:], `\u`) { // a high surrogate, which a low one must follow
		d.pos += 2
		if low, ok := d.hex(); ok && low>>10 == 0xdc00>>10 {
			return 0x10000 + (c&0x3ff)<<10 | low&0x3ff
		}
	}
	d.call.fail("Expected value but found invalid unicode escape code at character %d", escape+1)
	return 0
}

func (d *jsonReader) hex() (c rune, ok bool) {
	if d.pos+4 > len(d.s) {
		return 0, false
	}
	n, err := strconv.ParseUint(d.s[d.pos:d.pos+4], 16, 32)
	d.pos += 4
	return rune(n), err == nil
}
