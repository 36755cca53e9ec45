package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// reply is a reply of a Redis server, of RESP2 or RESP3.
type reply struct {
	kind byte // its first byte on the wire; '_' for all kinds of nothing
	text string
	list []reply // of arrays, maps, sets and pushes
}

// Limits of a reply, so that a server that is none cannot fill the memory.
const (
	maxReplyText  = 1 << 30
	maxReplyDepth = 64
)

var errNoReply = errors.New("the server does not answer as Redis does")

// readReply reads one reply.
func readReply(r *bufio.Reader, depth int) (reply, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	line = strings.TrimRight(line, "\r\n")
	if line == "" || depth > maxReplyDepth {
		return reply{}, errNoReply
	}
	v := reply{kind: line[0], text: line[1:]}
	switch v.kind {
	case '+', '-', ':', ',', '#', '(':
		return v, nil
	case '_':
		return reply{kind: '_'}, nil
	case '$', '=', '!', '*', '%', '~', '>', '|':
	default:
		return reply{}, errNoReply
	}
	n, err := strconv.Atoi(v.text)
	switch {
	case err != nil || n > maxReplyText:
		return reply{}, errNoReply
	case n < 0:
		return reply{kind: '_'}, nil
	}
	switch v.kind {
	case '$', '=', '!':
		var b strings.Builder
		if _, err := io.CopyN(&b, r, int64(n)+2); err != nil {
			return reply{}, err
		}
		if v.text = b.String()[:n]; v.kind == '=' && n >= 4 {
			v.text = v.text[4:] // without the format of a verbatim string
		}
		return v, nil
	case '%', '|':
		n *= 2
	}
	v.text = ""
	for range n {
		e, err := readReply(r, depth+1)
		if err != nil {
			return reply{}, err
		}
		v.list = append(v.list, e)
	}
	if v.kind == '|' { // attributes precede the reply that they describe
		return readReply(r, depth)
	}
	return v, nil
}

// plain appends a reply as redis-cli prints it for other programs: without types, one value a line.
func (v reply) plain(dst []byte) []byte {
	switch v.kind {
	case '*', '%', '~', '>':
		for i, e := range v.list {
			if i > 0 {
				dst = append(dst, '\n')
			}
			dst = e.plain(dst)
		}
		return dst
	case '#':
		return append(dst, map[string]string{"t": "true", "f": "false"}[v.text]...)
	}
	return append(dst, v.text...)
}

// typed appends a reply as redis-cli prints it in a terminal. Lines after the first begin with
// indent.
func (v reply) typed(dst []byte, indent string) []byte {
	switch v.kind {
	case '_':
		return append(dst, "(nil)"...)
	case '-', '!':
		return append(append(dst, "(error) "...), v.text...)
	case ':':
		return append(append(dst, "(integer) "...), v.text...)
	case ',':
		return append(append(dst, "(double) "...), v.text...)
	case '(':
		return append(append(dst, "(bignumber) "...), v.text...)
	case '#':
		return append(dst, map[string]string{"t": "(true)", "f": "(false)"}[v.text]...)
	case '+', '=':
		return append(dst, v.text...)
	case '$':
		return appendQuoted(dst, v.text)
	}
	if len(v.list) == 0 {
		return append(dst, map[byte]string{'*': "(empty array)", '%': "(empty hash)", '~': "(empty set)", '>': "(empty push)"}[v.kind]...)
	}
	step, sign := 1, byte(')')
	if v.kind == '%' {
		step, sign = 2, '#'
	} else if v.kind == '~' {
		sign = '~'
	}
	width := len(strconv.Itoa(len(v.list) / step))
	for i := 0; i < len(v.list); i += step {
		if i > 0 {
			dst = append(append(dst, '\n'), indent...)
		}
		head := fmt.Sprintf("%*d%c ", width, i/step+1, sign)
		dst = append(dst, head...)
		inner := indent + strings.Repeat(" ", len(head))
		if dst = v.list[i].typed(dst, inner); step == 2 {
			dst = v.list[i+1].typed(append(dst, " => "...), inner)
		}
	}
	return dst
}

// appendQuoted appends a text in quotes, with escapes for what a terminal would not show.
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
