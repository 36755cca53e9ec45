package lua

import (
	"math"
	"strconv"

	"pingd/kv/resp"
)

// replyReader converts the reply of a Redis command to Lua values, by the same rules as Redis. It
// charges the script for each element. The store wrote the reply, so it is well-formed.
type replyReader struct {
	runtime *Runtime
	b       []byte // the part of the reply that has not been converted yet
}

// value converts the next element, including its children.
func (p *replyReader) value() value {
	p.runtime.charge(1)
	e, rest, ok := resp.CutElement(p.b)
	if !ok {
		return nil
	}
	p.b = rest
	switch e.Kind { // the RESP type byte
	case ':': // integer
		i, _ := strconv.ParseInt(string(e.Text), 10, 64)
		return number(float64(i))
	case '_': // null
		return nil
	case '#': // boolean
		return string(e.Text) == "t"
	case '$', '*': // bulk string, array
		if e.Len < 0 { // the null of RESP2 becomes false
			return false
		}
		if e.Kind == '$' {
			return string(e.Text)
		}
		return p.list(e.Len)
	}

	// All other kinds become a table with one field, whose name says which kind it is.
	p.runtime.allocate(fieldBytes)
	text := string(e.Text)
	switch e.Kind {
	case '+':
		return singleField("ok", text)
	case '-':
		t := singleField("err", text)
		t.set("ignore_error_stats_update", true)
		return t
	case ',':
		f, _ := strconv.ParseFloat(text, 64)
		return singleField("double", f)
	case '(':
		return singleField("big_number", text)
	case '=': // as in "txt:content"
		t := &table{}
		t.set("format", text[:3])
		t.set("string", text[4:])
		return singleField("verbatim_string", t)
	case '%', '~':
		return p.mapOrSet(e.Kind, e.Len)
	case '|': // an attribute, which precedes the reply and is skipped
		p.mapOrSet('%', e.Len)
		return p.value()
	case '>': // a push message, which precedes the reply and is skipped
		p.list(e.Len)
		return p.value()
	}
	return nil
}

func (p *replyReader) list(n int) *table {
	p.runtime.allocate(tableBytes + n*slotBytes)
	t := &table{list: make([]value, 0, min(n, 1024))}
	for i := range n {
		t.set(number(float64(i+1)), p.value())
	}
	return t
}

// mapOrSet converts a RESP3 map or set. The members of a set become keys with the value true.
func (p *replyReader) mapOrSet(kind byte, n int) *table {
	p.runtime.allocate(tableBytes + n*itemBytes)
	t := &table{}
	for range n {
		key, v := p.value(), value(true)
		if kind == '%' {
			v = p.value()
		}
		f, isNumber := key.(float64)
		isNaN := isNumber && math.IsNaN(f)
		if key != nil && !isNaN { // Lua allows neither as a key
			t.set(key, v)
		}
	}
	if kind == '%' {
		return singleField("map", t)
	}
	return singleField("set", t)
}
