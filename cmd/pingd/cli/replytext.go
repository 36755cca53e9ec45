package cli

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"pingd/kv/resp"
)

// maxReplyBytes is the size of the largest reply that redis-cli reads, so that a server that is not
// Redis cannot exhaust memory.
const maxReplyBytes = math.MaxInt32

// appendRaw appends a reply as redis-cli prints it for other programs: without types, one value per
// line. A reply's Kind is its RESP type byte.
func appendRaw(dst []byte, v resp.Reply) []byte {
	switch v.Kind {
	case '*', '%', '~', '>': // array, map, set, push
		for i, e := range v.List {
			if i > 0 {
				dst = append(dst, '\n')
			}
			dst = appendRaw(dst, e)
		}
		return dst
	case '#': // boolean
		return append(dst, map[string]string{"t": "true", "f": "false"}[v.Text]...)
	}
	return append(dst, v.Text...)
}

// appendFormatted appends a reply as redis-cli prints it in a terminal. Lines after the first begin with
// indent.
func appendFormatted(dst []byte, v resp.Reply, indent string) []byte {
	switch v.Kind {
	case '_': // null
		return append(dst, "(nil)"...)
	case '-', '!': // simple error, bulk error
		return append(append(dst, "(error) "...), v.Text...)
	case ':':
		return append(append(dst, "(integer) "...), v.Text...)
	case ',':
		return append(append(dst, "(double) "...), v.Text...)
	case '(':
		return append(append(dst, "(bignumber) "...), v.Text...)
	case '#':
		return append(dst, map[string]string{"t": "(true)", "f": "(false)"}[v.Text]...)
	case '+', '=': // simple string, verbatim string
		return append(dst, v.Text...)
	case '$': // bulk string
		return appendQuoted(dst, v.Text)
	}
	if len(v.List) == 0 {
		return append(dst, map[byte]string{'*': "(empty array)", '%': "(empty hash)", '~': "(empty set)", '>': "(empty push)"}[v.Kind]...)
	}
	// The reply is an aggregate. Its elements are numbered: "1) " in an array, "1# " in a map and
	// "1~ " in a set.
	step, marker := 1, byte(')')
	if v.Kind == '%' { // a map alternates keys and values
		step, marker = 2, '#'
	} else if v.Kind == '~' {
		marker = '~'
	}
	width := len(strconv.Itoa(len(v.List) / step))
	for i := 0; i < len(v.List); i += step {
		if i > 0 {
			dst = append(append(dst, '\n'), indent...)
		}
		label := fmt.Sprintf("%*d%c ", width, i/step+1, marker)
		dst = append(dst, label...)
		inner := indent + strings.Repeat(" ", len(label))
		dst = appendFormatted(dst, v.List[i], inner)
		if step == 2 {
			dst = appendFormatted(append(dst, " => "...), v.List[i+1], inner)
		}
	}
	return dst
}

// appendQuoted appends s in double quotes, with unprintable bytes escaped.
func appendQuoted(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case strings.IndexByte("\n\r\t\a\b", c) >= 0:
			dst = append(dst, '\\', "nrtab"[strings.IndexByte("\n\r\t\a\b", c)])
		case c < ' ' || c > '~':
			dst = fmt.Appendf(dst, `\x%02x`, c)
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
