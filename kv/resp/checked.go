package resp

import (
	"bytes"
	"errors"
	"fmt"
	"net"
)

// A client library may allocate all the memory that a reply claims to need, or recurse as deeply as
// the reply nests arrays. Any program may be listening at an address, so CheckedConn fails the
// connection before the library sees such a reply.

// Limits of one reply.
const (
	maxReplyBulk  = 512<<20 + 64<<10 // bytes of a string: Redis's proto-max-bulk-len, and a margin
	maxReplyArray = 4 << 20          // elements of one array
	maxReplyDepth = 16               // of arrays within arrays
	maxReplyLine  = 1 << 20          // bytes of a line: a status, an error or a length
)

// ErrBadReply is wrapped by the error for a reply that is malformed or exceeds the limits.
var ErrBadReply = errors.New("the other side is not a Redis server, or its reply is too large")

// CheckedConn is a client connection that checks replies as they are read. Once a reply has
// exceeded the limits, every Read returns ErrBadReply.
type CheckedConn struct {
	net.Conn
	checker replyChecker
	err     error
}

// CheckReplies wraps conn in a CheckedConn. The next byte of conn must be the start of a reply.
func CheckReplies(conn net.Conn) *CheckedConn { return &CheckedConn{Conn: conn} }

// Read reads from the connection and checks what it read.
func (c *CheckedConn) Read(p []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.Conn.Read(p)
	if c.err = c.checker.check(p[:n]); c.err != nil {
		return 0, c.err
	}
	return n, err
}

// replyChecker tracks the structure of a stream of RESP2 replies, which may arrive in pieces of any
// size. The zero value expects the start of a reply.
type replyChecker struct {
	skip     int64                // bytes of the current string, with its line end, still to come
	line     [16]byte             // beginning of the current line
	kept     int                  // bytes in line
	length   int                  // bytes of the current line so far
	elements [maxReplyDepth]int64 // for each open array, the number of elements still to come
	depth    int                  // open arrays
}

// check processes p, the next bytes of the stream. After an error, which wraps ErrBadReply, the
// checker cannot be used again.
func (r *replyChecker) check(p []byte) error {
	for len(p) > 0 {
		if r.skip > 0 {
			n := min(r.skip, int64(len(p)))
			p = p[n:]
			r.skip -= n
			if r.skip == 0 {
				r.endReply()
			}
			continue
		}
		end := bytes.IndexByte(p, '\n')
		part := p
		if end >= 0 {
			part = p[:end]
		}
		r.kept += copy(r.line[r.kept:], part)
		r.length += len(part)
		if r.length > maxReplyLine {
			return fmt.Errorf("reply %q...: %w", r.line[:r.kept], ErrBadReply)
		}
		if end < 0 {
			return nil
		}
		p = p[end+1:]
		line := r.line[:r.kept]
		r.kept, r.length = 0, 0
		if err := r.checkLine(line); err != nil {
			return err
		}
	}
	return nil
}

// checkLine checks the first line of a reply. A long line has been truncated.
func (r *replyChecker) checkLine(line []byte) error {
	hasLength := len(line) > 0 && (line[0] == '$' || line[0] == '*')
	if !hasLength { // a status, an error or an integer
		r.endReply()
		return nil
	}
	n, ok := replyLength(bytes.TrimSuffix(line[1:], []byte("\r")))
	array := line[0] == '*'
	tooDeep := n > 0 && r.depth == maxReplyDepth
	switch {
	case !ok, n > maxReplyBulk, array && (n > maxReplyArray || tooDeep):
		return fmt.Errorf("reply %q: %w", line, ErrBadReply)
	case array && n > 0:
		r.elements[r.depth] = n
		r.depth++
	case !array && n >= 0:
		r.skip = n + int64(len(crlf))
	default: // a null or an empty array
		r.endReply()
	}
	return nil
}

// endReply records that a reply is complete, and closes every array that this reply completes.
func (r *replyChecker) endReply() {
	for r.depth > 0 {
		r.elements[r.depth-1]--
		if r.elements[r.depth-1] > 0 {
			return
		}
		r.depth--
	}
}

// replyLength parses a length, -1 for null. Client libraries accept leading zeros, so
// only the number of digits is limited.
func replyLength(b []byte) (int64, bool) {
	if string(b) == "-1" {
		return -1, true
	}
	n := int64(0)
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	const maxDigits = 10 // enough for every valid length, and too few to overflow
	return n, len(b) > 0 && len(b) <= maxDigits
}
