package lua

import (
	"bytes"
	"math"
	"strconv"
)

// replyReader turns the reply of a command into values. The reply is well formed: the store
// wrote it.
type replyReader struct {
	r *Runtime
	b []byte
}

// line returns the next line without its end.
func (p *replyReader) line() string {
	line, rest, _ := bytes.Cut(p.b, []byte("\r\n"))
	p.b = rest
	return string(line)
}

func (p *replyReader) take(n int) string {
	s := string(p.b[:n])
	p.b = p.b[n+2:]
	return s
}

func (p *replyReader) value() value {
	p.r.charge(1)
	if len(p.b) > 0 && p.b[0] == ':' { // the most frequent one
		line, rest, _ := bytes.Cut(p.b[1:], []byte("\r\n"))
		p.b = rest
		i, _ := strconv.ParseInt(string(line), 10, 64)
		return number(float64(i))
	}
	line := p.line()
	if line == "" {
		return nil
	}
	kind, rest := line[0], line[1:]
	n, _ := strconv.Atoi(rest)
	if kind != '$' && kind != '_' && kind != '#' && kind != '*' {
		p.r.allocate(fieldBytes)
	}
	switch kind {
	case '+':
		return field("ok", string(rest))
	case '-':
		t := field("err", rest)
		t.set("ignore_error_stats_update", true)
		return t
	case '$', '*':
		if n < 0 {
			return false
		}
		if kind == '$' {
			return p.take(n)
		}
		return p.list(n)
	case '_':
		return nil
	case '#':
		return bool(rest == "t")
	case ',':
		f, _ := strconv.ParseFloat(rest, 64)
		return field("double", float64(f))
	case '(':
		return field("big_number", string(rest))
	case '=':
		s := string(p.take(n))
		t := &table{}
		t.set("format", string(s[:3]))
		t.set("string", string(s[4:]))
		return field("verbatim_string", t)
	case '%', '~':
		return p.keyed(kind, n)
	case '|': // attributes of the value behind them
		p.keyed('%', n)
		return p.value()
	case '>': // a message before the reply
		p.list(n)
		return p.value()
	}
	return nil
}

func (p *replyReader) list(n int) *table {
	p.r.allocate(tableBytes + n*slotBytes)
	t := &table{list: make([]value, 0, min(n, 1024))}
	for i := range n {
		t.set(number(float64(i+1)), p.value())
	}
	return t
}

// keyed returns a map, or a set whose members are keys.
func (p *replyReader) keyed(kind byte, n int) *table {
	p.r.allocate(tableBytes + n*itemBytes)
	t := &table{}
	for range n {
		key, v := p.value(), value(true)
		if kind == '%' {
			v = p.value()
		}
		if f, ok := key.(float64); key != nil && (!ok || !math.IsNaN(float64(f))) {
			t.set(key, v)
		}
	}
	if kind == '%' {
		return field("map", t)
	}
	return field("set", t)
}
