package resp

import (
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gomodule/redigo/redis"

	"pingd/integration/testkit"
)

// checkText checks text in pieces of n bytes.
func checkText(text string, n int) (replyChecker, error) {
	var r replyChecker
	for len(text) > 0 {
		piece := text[:min(n, len(text))]
		text = text[len(piece):]
		if err := r.check([]byte(piece)); err != nil {
			return r, err
		}
	}
	return r, nil
}

// The checker accepts valid replies and refuses invalid ones, however they are split into reads.
// After complete replies it is back in its initial state.
func TestReplyChecker(t *testing.T) {
	nested := func(n int) string { return strings.Repeat("*1\r\n", n) + ":1\r\n" }
	for text, valid := range map[string]bool{
		"":                             true,
		"+OK\r\n":                      true,
		"-ERR $99999999999\r\n":        true, // part of an error text
		":99999999999999999999\r\n":    true, // not a length
		"+*99999999999\r\n$1\r\nx\r\n": true,
		"$-1\r\n*-1\r\n":               true,
		"$0\r\n\r\n*0\r\n":             true,
		"$14\r\n*99999999999\r\n\r\n":  true, // within a string
		"*2\r\n$12\r\n$99999999999\r\n*1\r\n+x\r\n":   true,
		nested(maxReplyDepth):                         true,
		nested(maxReplyDepth) + nested(maxReplyDepth): true,
		"*2\r\n*0\r\n" + nested(maxReplyDepth-1):      true,
		"+" + strings.Repeat("x", 5000) + "\r\n":      true,

		"+" + strings.Repeat("x", maxReplyLine+1):              false, // an unterminated line
		"*1\r\n-" + strings.Repeat("x", maxReplyLine) + "\r\n": false,
		nested(maxReplyDepth + 1):                              false,
		"$999999999999\r\n":                                    false,
		"$4294967296\r\n":                                      false,
		"*4294967296\r\n":                                      false,
		"*5000000\r\n":                                         false,
		"$600000000\r\n":                                       false,
		"$-2\r\n":                                              false,
		"$\r\n":                                                false,
		"*x\r\n":                                               false,
		"$1x\r\n":                                              false,
		"$+1\r\n":                                              false,
		"$00000000000000000001\r\n":                            false,
		"$18446744073709551617\r\n":                            false, // 1 modulo 2^64
		"*1\r\n$1\r\nx\r\n*99999999999\r\n":                    false,
	} {
		for _, n := range []int{1, 2, 3, 7, 1 << 20} {
			if n < 7 && len(text) > maxReplyLine {
				continue // takes too long
			}
			r, err := checkText(text, n)
			if (err == nil) != valid || (err != nil && !errors.Is(err, ErrBadReply)) {
				t.Errorf("%.60q in pieces of %d: %v", text, n, err)
			}
			if valid && r != (replyChecker{elements: r.elements, line: r.line}) {
				t.Errorf("%.60q in pieces of %d: afterwards %+v", text, n, r)
			}
		}
	}
}

// Valid replies are read unchanged, and the error is permanent.
func TestCheckedConn(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer ours.Close()
		const valid, invalid = "*1\r\n$5\r\nhello\r\n", "$999999999999\r\n"
		go func() {
			_, _ = io.WriteString(theirs, valid)
			_, _ = io.WriteString(theirs, invalid)
			_ = theirs.Close()
		}()
		c := CheckReplies(ours)
		got := make([]byte, len(valid))
		if _, err := io.ReadFull(iotest.OneByteReader(c), got); err != nil || string(got) != valid {
			t.Fatalf("%q, %v", got, err)
		}
		for range 2 {
			if n, err := c.Read(make([]byte, 100)); n != 0 || !errors.Is(err, ErrBadReply) {
				t.Errorf("%d bytes, %v", n, err)
			}
		}
	})
}

var largeNumber = regexp.MustCompile(`\d{4}`)

// FuzzReplyChecker checks that the result does not depend on the size of the reads, and that the
// client library can read any input that passes the checker without allocating much more memory
// than it received.
func FuzzReplyChecker(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nabc\r\n:1\r\n+OK\r\n"), 3)
	f.Add([]byte("*1\r\n*-1\r\n$-1\r\n-ERR x\r\n"), 1)
	f.Add([]byte("$999999999999\r\n"), 2)
	f.Fuzz(func(t *testing.T, text []byte, n int) {
		n = max(n, 1)
		atOnce, err := checkText(string(text), len(text)+1)
		inPieces, errInPieces := checkText(string(text), n)
		if (err == nil) != (errInPieces == nil) || (err == nil && atOnce != inPieces) {
			t.Fatalf("at once %+v %v, in pieces of %d %+v %v", atOnce, err, n, inPieces, errInPieces)
		}
		// A large length that the checker permits would take too much memory here.
		if !largeNumber.Match(text) {
			ours, theirs := net.Pipe()
			go func() { _, _ = theirs.Write(text); _ = theirs.Close() }()
			c := redis.NewConn(CheckReplies(ours), 0, 0)
			for range 20 {
				if _, err := c.Receive(); err != nil {
					break
				}
			}
			_ = c.Close()
		}
	})
}
