package resp

import "math"

// Limits bound the memory that a Reader uses for one connection. Zero fields have their
// defaults.
type Limits struct {
	MaxBulk   int // bytes of one bulk string (Redis setting proto-max-bulk-len); default 512 MiB
	MaxArgs   int // arguments of one command; default 1,048,576
	MaxInline int // bytes of one inline command or length line; default 64 KiB
	MaxTotal  int // bytes of one incomplete command (client-query-buffer-limit); default 1 GiB

	// MaxLogged limits the size of the commands that go into the Raft log, which are those whose
	// name Logged returns true for. 0 means no limit. A larger command is refused as soon as its
	// length is announced; see Reader.Refused.
	MaxLogged int
	Logged    func(name []byte) bool

	// Unauthenticated selects the error texts that Redis uses before AUTH for exceeding MaxArgs and
	// MaxBulk.
	Unauthenticated bool
}

// BeforeAuth returns the limits for a client that has not authenticated: 10 arguments of 16 KiB
// each, as in Redis since CVE-2021-32675. There may be many such connections, so the total is only
// enough for a user name and a password of that length.
func BeforeAuth() Limits {
	return Limits{MaxBulk: 16 << 10, MaxArgs: 10, MaxInline: 16 << 10, MaxTotal: 40 << 10, Unauthenticated: true}
}

const (
	defaultMaxBulk = 512 << 20
	defaultMaxArgs = 1 << 20
)

func (l Limits) withDefaults() Limits {
	setDefault(&l.MaxBulk, defaultMaxBulk)
	setDefault(&l.MaxArgs, defaultMaxArgs)
	setDefault(&l.MaxInline, 64<<10)
	setDefault(&l.MaxTotal, 1<<30)
	return l
}

func setDefault(p *int, v int) {
	if *p <= 0 {
		*p = v
	}
}

// lengthError chooses the error for a length that is valid but exceeds the limit.
func (l Limits) lengthError(normal, beforeAuth *ProtocolError) *ProtocolError {
	if l.Unauthenticated {
		return beforeAuth
	}
	return normal
}

// ProtocolError reports that a client has violated the protocol or a limit. The connection cannot
// be used any further: reply with "ERR " and the text, then close it.
type ProtocolError struct{ text string }

// Error returns Redis's text, such as "Protocol error: invalid bulk length".
func (e *ProtocolError) Error() string { return e.text }

// ErrTLS reports that the client began a TLS handshake on a port without TLS. Redis would keep
// waiting for the end of a line.
var ErrTLS = &ProtocolError{"Protocol error: this port does not speak TLS"}

var (
	errMultibulkLength  = &ProtocolError{"Protocol error: invalid multibulk length"}
	errBulkLength       = &ProtocolError{"Protocol error: invalid bulk length"}
	errUnauthMultibulk  = &ProtocolError{"Protocol error: unauthenticated multibulk length"}
	errUnauthBulk       = &ProtocolError{"Protocol error: unauthenticated bulk length"}
	errBigCount         = &ProtocolError{"Protocol error: too big mbulk count string"}
	errBigBulkCount     = &ProtocolError{"Protocol error: too big bulk count string"}
	errBigInline        = &ProtocolError{"Protocol error: too big inline request"}
	errUnbalancedQuotes = &ProtocolError{"Protocol error: unbalanced quotes in request"}
)

func errExpectedBulk(got byte) *ProtocolError {
	return &ProtocolError{"Protocol error: expected '$', got '" + string([]byte{got}) + "'"}
}

const crlf = "\r\n"

// parseInt parses a decimal as Redis does (string2ll): an optional minus, no plus, no
// leading zero, no space, the range of int64.
func parseInt(b []byte) (int64, bool) {
	neg := len(b) > 0 && b[0] == '-'
	if neg {
		b = b[1:]
	}
	const maxDigits = 19 // of an int64; that many digits cannot overflow a uint64
	if len(b) == 0 || len(b) > maxDigits {
		return 0, false
	}
	if b[0] == '0' && (neg || len(b) > 1) { // "-0", or a leading zero
		return 0, false
	}
	var n uint64
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	switch {
	case neg && n <= math.MaxInt64+1:
		return -int64(n), true //nolint:gosec // the lowest int64 wraps to itself
	case neg || n > math.MaxInt64:
		return 0, false
	}
	return int64(n), true
}
