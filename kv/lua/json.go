package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// null is what JSON's null becomes.
var null = &userdata{}

// jsonSettings are those that a script may change for itself.
type jsonSettings struct {
	convertSparse           bool
	sparseRatio, sparseSafe int
	encodeDepth             int
	decodeDepth             int
	digits                  int
	encodeInvalid           string // "null", or whether numbers that are none may be written
	decodeInvalid           bool
}

var jsonDefaults = jsonSettings{sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, digits: 14, encodeInvalid: "false", decodeInvalid: true}

// json is the library cjson.
func (r *Runtime) json() library {
	depth := func(at *int) func(l *call) []value {
		return func(l *call) []value {
			if n := l.optional(1, *at); n < 1 || n > 1000 {
				l.argError(1, "expected integer between 1 and 1000")
			} else {
				*at = n
			}
			return push(float64(*at))
		}
	}
	s := &r.jsonSettings
	return library{
		"encode":                 r.encodeJSON,
		"decode":                 r.decodeJSON,
		"new":                    func(l *call) []value { return push(r.globals.get("cjson")) },
		"encode_keep_buffer":     func(l *call) []value { return push(true) },
		"encode_max_depth":       depth(&s.encodeDepth),
		"decode_max_depth":       depth(&s.decodeDepth),
		"encode_invalid_numbers": s.invalidNumbers,
		"encode_number_precision": func(l *call) []value {
			if s.digits = l.optional(1, s.digits); s.digits < 1 || s.digits > 16 {
				s.digits = jsonDefaults.digits
				l.argError(1, "expected integer between 1 and 16")
			}
			return push(float64(s.digits))
		},
		"encode_sparse_array": func(l *call) []value {
			if l.get(1) != nil {
				s.convertSparse = truth(l.get(1))
			}
			s.sparseRatio, s.sparseSafe = l.optional(2, s.sparseRatio), l.optional(3, s.sparseSafe)
			return push(bool(s.convertSparse), float64(s.sparseRatio), float64(s.sparseSafe))
		},
		"decode_invalid_numbers": func(l *call) []value {
			if l.get(1) != nil {
				s.decodeInvalid = truth(l.get(1))
			}
			return push(bool(s.decodeInvalid))
		},
	}
}

func (s *jsonSettings) invalidNumbers(l *call) []value {
	switch v := l.get(1).(type) {
	case bool, string:
		s.encodeInvalid = plain(v)
	}
	return push(string(s.encodeInvalid))
}

func (r *Runtime) encodeJSON(l *call) []value {
	if l.top() != 1 {
		l.argError(1, "expected 1 argument")
	}
	w := jsonWriter{r: r, l: l}
	w.value(l.get(1), 0)
	return push(w.b.String())
}

type jsonWriter struct {
	r *Runtime
	l *call
	b strings.Builder
}

func (w *jsonWriter) value(v value, depth int) {
	w.r.charge(1)
	w.r.allocate(scalarBytes)
	switch v := v.(type) {
	case string:
		w.string(string(v))
	case float64:
		w.number(float64(v))
	case bool:
		w.b.WriteString(plain(v))
	case *table:
		if depth++; depth > w.r.jsonSettings.encodeDepth {
			w.l.fail("Cannot serialise, excessive depth (%d)", depth)
		}
		if n := w.arrayLength(v); n > 0 {
			w.array(v, n, depth)
		} else {
			w.object(v, depth)
		}
	default:
		if v != nil && v != value(null) {
			w.l.fail("Cannot serialise %s: type not supported", typeName(v))
		}
		w.b.WriteString("null")
	}
}

func (w *jsonWriter) number(f float64) {
	w.r.chargeExtra(4)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		switch w.r.jsonSettings.encodeInvalid {
		case "null":
			w.b.WriteString("null")
		case "true":
			w.b.WriteString(formatG(f, 14))
		default:
			w.l.fail("Cannot serialise number: must not be NaN or Inf")
		}
		return
	}
	w.b.WriteString(formatG(f, w.r.jsonSettings.digits))
}

// arrayLength returns how long an array of the table is; 0 if it is to be an object.
func (w *jsonWriter) arrayLength(t *table) int {
	most, n, list := 0.0, 0, true
	w.r.chargeTraversal(t)
	t.each(func(key, _ value) bool {
		f, ok := key.(float64)
		if list = ok && f >= 1 && math.Trunc(f) == f; list {
			most = max(most, f)
			n++
		}
		w.r.charge(1)
		return list
	})
	s := &w.r.jsonSettings
	if !list || n == 0 {
		return 0
	}
	if s.sparseRatio > 0 && most > float64(n*s.sparseRatio) && most > float64(s.sparseSafe) {
		if !s.convertSparse {
			w.l.fail("Cannot serialise table: excessively sparse array")
		}
		return 0
	}
	return toInt(most)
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
			w.l.fail("Cannot serialise %s: table key must be a number or string", typeName(key))
		}
		w.b.WriteByte(':')
		w.value(v, depth)
		return true
	})
	w.b.WriteByte('}')
}

func (w *jsonWriter) string(s string) {
	w.r.chargeBytes(len(s))
	w.r.chargeExtra(len(s) / 8)
	w.b.WriteByte('"')
	for _, c := range []byte(s) {
		if c < ' ' || c == 0x7f || c == '"' || c == '\\' || c == '/' {
			w.r.chargeExtra(2)
			w.r.allocate(len(`\u000`))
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

func (r *Runtime) decodeJSON(l *call) []value {
	if l.top() != 1 {
		l.argError(1, "expected 1 argument")
	}
	d := jsonReader{r: r, l: l, s: l.text(1)}
	r.chargeBytes(len(d.s))
	r.chargeExtra(len(d.s) / 8)
	if len(d.s) > 1 && (d.s[0] == 0 || d.s[1] == 0) {
		l.fail("JSON parser does not support UTF-16 or UTF-32")
	}
	v := d.value(0)
	if d.skip(); d.at < len(d.s) {
		d.expected("the end")
	}
	return push(v)
}

type jsonReader struct {
	r  *Runtime
	l  *call
	s  string
	at int
}

func (d *jsonReader) skip() {
	for d.at < len(d.s) && strings.IndexByte(" \t\r\n", d.s[d.at]) >= 0 {
		d.at++
	}
}

// expected raises the error that something else stands here.
func (d *jsonReader) expected(what string) {
	d.l.fail("Expected %s but found %s at character %d", what, tokenAt(d.s[d.at:]), d.at+1)
}

// tokenAt returns how messages call what a text begins with.
func tokenAt(s string) string {
	if s == "" {
		return "T_END"
	}
	c := s[0]
	if i := strings.IndexByte(`{}[],:"`, c); i >= 0 {
		return [...]string{"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COMMA", "T_COLON", "T_STRING"}[i]
	}
	switch {
	case '0' <= c && c <= '9' || c == '-' && len(s) > 1 && '0' <= s[1] && s[1] <= '9':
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

// next skips white space and takes a character if it comes next.
func (d *jsonReader) next(c byte) bool {
	d.skip()
	if d.at < len(d.s) && d.s[d.at] == c {
		d.at++
		return true
	}
	return false
}

func (d *jsonReader) value(depth int) value {
	d.r.charge(itemSteps)
	d.skip()
	if d.at == len(d.s) {
		d.expected("value")
	}
	switch c := d.s[d.at]; c {
	case '"':
		return string(d.string())
	case '[', '{':
		if depth++; depth > d.r.jsonSettings.decodeDepth {
			d.l.fail("Found too many nested data structures (%d) at character %d", depth, d.at+1)
		}
		d.at++
		if c == '[' {
			return d.array(depth)
		}
		return d.object(depth)
	}
	for word, v := range map[string]value{"true": true, "false": false, "null": null} {
		if strings.HasPrefix(d.s[d.at:], word) {
			d.at += len(word)
			return v
		}
	}
	return d.number()
}

func (d *jsonReader) array(depth int) value {
	d.r.allocate(tableBytes)
	t := &table{}
	if d.next(']') {
		return t
	}
	for i := 1; ; i++ {
		d.r.allocate(slotBytes)
		t.set(number(float64(i)), d.value(depth))
		if d.next(']') {
			return t
		}
		if !d.next(',') {
			d.expected("comma or array end")
		}
	}
}

func (d *jsonReader) object(depth int) value {
	d.r.allocate(tableBytes)
	t := &table{}
	if d.next('}') {
		return t
	}
	for {
		d.r.allocate(itemBytes)
		if d.skip(); d.at == len(d.s) || d.s[d.at] != '"' {
			d.expected("object key string")
		}
		key := d.string()
		if !d.next(':') {
			d.expected("colon")
		}
		t.set(key, d.value(depth))
		if d.next('}') {
			return t
		}
		if !d.next(',') {
			d.expected("comma or object end")
		}
	}
}

func (d *jsonReader) number() value {
	start := d.at
	for d.at < len(d.s) && strings.IndexByte(" \t\r\n,]}:", d.s[d.at]) < 0 {
		d.at++
	}
	word := d.s[start:d.at]
	f, ok := parseNumber(word)
	if n := numberEnd(word); !ok && n > 0 { // what follows it is the next token
		word, d.at = word[:n], start+n
		f, ok = parseNumber(word)
	}
	digits := strings.TrimLeft(word, "-")
	strict := digits != "" && '0' <= digits[0] && digits[0] <= '9' && (digits[0] != '0' || len(digits) == 1 || strings.IndexByte(".eE", digits[1]) >= 0)
	if !ok || word[0] == '.' || !strict && !d.r.jsonSettings.decodeInvalid {
		d.at = start
		d.expected("value")
	}
	return float64(f)
}

// numberEnd returns how long the number is that a text begins with, 0 without one.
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
	start := d.at
	d.at++
	plain := strings.IndexAny(d.s[d.at:], `"\`)
	if plain >= 0 && d.s[d.at+plain] == '"' { // most strings have no escapes
		s := d.s[d.at : d.at+plain]
		d.at += plain + 1
		return s
	}
	var b []byte
	for d.at < len(d.s) {
		c := d.s[d.at]
		d.at++
		switch {
		case c == '"':
			return string(b)
		case c != '\\':
			b = append(b, c)
			continue
		case d.at == len(d.s):
			continue
		}
		c = d.s[d.at]
		d.at++
		if i := strings.IndexByte(`"\/bfnrt`, c); i >= 0 {
			b = append(b, "\"\\/\b\f\n\r\t"[i])
			continue
		}
		if c != 'u' {
			d.at--
			d.l.fail("Expected value but found invalid escape code at character %d", d.at)
		}
		b = utf8.AppendRune(b, d.codepoint())
	}
	d.at = start
	d.l.fail("Expected value but found unexpected end of string at character %d", len(d.s)+1)
	return ""
}

// codepoint reads what follows \u, and the second half of a pair.
func (d *jsonReader) codepoint() rune {
	escape := d.at - 2
	c, ok := d.hex()
	if ok && c>>11 != 0xd800>>11 {
		return c
	}
	if ok && c>>10 == 0xd800>>10 && strings.HasPrefix(d.s[d.at:], `\u`) {
		d.at += 2
		if low, ok := d.hex(); ok && low>>10 == 0xdc00>>10 {
			return 0x10000 + (c&0x3ff)<<10 | low&0x3ff
		}
	}
	d.l.fail("Expected value but found invalid unicode escape code at character %d", escape+1)
	return 0
}

func (d *jsonReader) hex() (c rune, ok bool) {
	if d.at+4 > len(d.s) {
		return 0, false
	}
	n, err := strconv.ParseUint(d.s[d.at:d.at+4], 16, 32)
	d.at += 4
	return rune(n), err == nil
}
