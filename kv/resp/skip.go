package resp

import "bytes"

// Skip returns the length of the first reply in b with all its elements, or 0 if b does not
// begin with a complete reply. It supports the types of RESP2 and RESP3, and reads each byte
// once and without recursion.
func Skip(b []byte) int {
	rest := b
	for pending := 1; pending > 0; pending-- {
		e, after, ok := CutElement(rest)
		if !ok {
			return 0
		}
		rest = after
		pending += e.children()
		if e.Kind == '|' {
			pending++ // the reply that the attribute describes
		}
	}
	return len(b) - len(rest)
}

// ArrayBody returns the encoded elements of the array reply b, without the array's header. ok is
// false for a null array and for any other reply.
func ArrayBody(b []byte) (elements []byte, ok bool) {
	lineEnd := bytes.IndexByte(b, '\n')
	if lineEnd < 2 || b[0] != '*' || b[1] == '-' {
		return nil, false
	}
	return b[lineEnd+1:], true
}

// IsNull reports whether the reply b is a null bulk string, a null array or the null of RESP3.
func IsNull(b []byte) bool {
	switch string(b) {
	case "$-1\r\n", "*-1\r\n", "_\r\n":
		return true
	}
	return false
}

// ParseIntReply returns the value of the integer reply b; ok is false for any
// other reply.
func ParseIntReply(b []byte) (n int64, ok bool) {
	if len(b) < len(":0\r\n") || b[0] != ':' {
		return 0, false
	}
	return parseInt(b[1 : len(b)-len(crlf)])
}

// ParseBulkReply returns the content of the bulk string reply b. ok is false for a null and for any
// other reply.
func ParseBulkReply(b []byte) (value []byte, ok bool) {
	start := bytes.IndexByte(b, '\n') + 1
	if start == 0 || b[0] != '$' || b[1] == '-' || len(b) < start+len(crlf) {
		return nil, false
	}
	return b[start : len(b)-len(crlf)], true
}
