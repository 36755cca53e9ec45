package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Element is one element of a reply in RESP2 or RESP3: a scalar, a string, or the header of an
// aggregate (array, set, map, attribute or push), whose children follow as further elements.
type Element struct {
	// Kind is the element's first byte on the wire, such as '+', '$' or '*'.
	Kind byte
	// Text is the content of a string, or the rest of the line of a scalar.
	Text []byte
	// Len is the length of a string or an aggregate, or negative for the nulls of RESP2. The
	// length of a map or an attribute counts pairs.
	Len int
}

// isString reports whether e is a bulk string ($), a verbatim string (=) or a bulk error (!).
func (e Element) isString() bool { return e.Kind == '$' || e.Kind == '=' || e.Kind == '!' }

// isAggregate reports whether e is an array (*), a set (~), a push (>), a map (%) or an attribute
// (|).
func (e Element) isAggregate() bool {
	return e.Kind == '*' || e.Kind == '~' || e.Kind == '>' || e.Kind == '%' || e.Kind == '|'
}

// children returns the number of replies that an aggregate contains, and 0 for other elements.
func (e Element) children() int {
	switch {
	case !e.isAggregate() || e.Len < 0:
		return 0
	case e.Kind == '%' || e.Kind == '|':
		return 2 * e.Len
	}
	return e.Len
}

// parseFirstLine parses the first line of an element, which must not be empty. ok is false if the
// line should have a length, and that is not a number or exceeds maxLen.
func parseFirstLine(line []byte, maxLen int) (e Element, ok bool) {
	e.Kind = line[0]
	if !e.isString() && !e.isAggregate() {
		e.Text = line[1:]
		return e, true
	}
	n, ok := parseInt(line[1:])
	e.Len = int(n)
	return e, ok && n <= int64(maxLen)
}

// CutElement returns the first element of b and the bytes after it. It does not allocate: Text
// points into b. ok is false if b does not begin with a complete element.
func CutElement(b []byte) (e Element, rest []byte, ok bool) {
	end := bytes.IndexByte(b, '\n')
	if end < 2 { // the shortest line is the kind and CRLF
		return e, b, false
	}
	if e, ok = parseFirstLine(b[:end-1], len(b)); !ok {
		return e, b, false
	}
	rest = b[end+1:]
	if e.isString() && e.Len >= 0 {
		if e.Len > len(rest)-len(crlf) {
			return e, b, false
		}
		e.Text, rest = rest[:e.Len], rest[e.Len+len(crlf):]
	}
	return e, rest, true
}

// Reply is a complete reply that ReadReply has decoded.
type Reply struct {
	// Kind is the reply's first byte on the wire, except that every kind of null is '_'.
	Kind byte
	// Text is the value of a scalar or a string. A verbatim string has no format prefix.
	Text string
	// List has the children of an aggregate. The keys and values of a map alternate.
	List []Reply
}

// maxNesting is the deepest nesting of aggregates that ReadReply accepts.
const maxNesting = 64

// ReadReply reads one reply of up to about maxBytes bytes from r. It skips attributes, and returns
// an error reply as a Reply, not as an error.
//
// The other side need not be a Redis server, so memory grows only with the bytes that arrive.
// The error wraps ErrBadReply if the reply is malformed or too large. Otherwise it comes from r.
func ReadReply(r *bufio.Reader, maxBytes int) (Reply, error) {
	d := replyDecoder{r: r, bytesLeft: maxBytes}
	return d.decode(0)
}

type replyDecoder struct {
	r         *bufio.Reader
	bytesLeft int
}

func (d *replyDecoder) decode(depth int) (Reply, error) {
	line, err := d.readLine()
	if err != nil {
		return Reply{}, err
	}
	const knownKinds = "+-:,#(_$=!*~>%|"
	if len(line) == 0 || depth > maxNesting || !strings.Contains(knownKinds, string(line[:1])) {
		return Reply{}, badReply(line)
	}
	e, ok := parseFirstLine(line, d.bytesLeft)
	switch {
	case !ok:
		return Reply{}, badReply(line)
	case e.Kind == '_' || e.Len < 0:
		return Reply{Kind: '_'}, nil
	case e.isString():
		return d.readString(e)
	}
	reply := Reply{Kind: e.Kind, Text: string(e.Text)}
	for range e.children() {
		child, err := d.decode(depth + 1)
		if err != nil {
			return Reply{}, err
		}
		reply.List = append(reply.List, child)
	}
	if e.Kind == '|' { // an attribute precedes the reply that it describes
		return d.decode(depth + 1)
	}
	return reply, nil
}

// readString reads the content of the string that e announces.
func (d *replyDecoder) readString(e Element) (Reply, error) {
	d.bytesLeft -= e.Len
	var b strings.Builder
	if _, err := io.CopyN(&b, d.r, int64(e.Len+len(crlf))); err != nil {
		return Reply{}, err
	}
	text := b.String()[:e.Len]
	if e.Kind == '=' && len(text) >= len("txt:") {
		text = text[len("txt:"):]
	}
	return Reply{Kind: e.Kind, Text: text}, nil
}

// readLine returns the next line without its line ending. The line may exceed the reader's buffer.
func (d *replyDecoder) readLine() ([]byte, error) {
	var line []byte
	for {
		part, err := d.r.ReadSlice('\n')
		line = append(line, part...)
		d.bytesLeft -= len(part)
		if d.bytesLeft < 0 || len(line) > maxReplyLine {
			return nil, badReply(line)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return bytes.TrimRight(line, crlf), err
		}
	}
}

func badReply(line []byte) error { return fmt.Errorf("reply %.40q: %w", line, ErrBadReply) }
