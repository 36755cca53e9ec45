package counter

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strconv"
	"sync/atomic"
)

// maxIdempotencyKey is the largest length of an Idempotency-Key in bytes.
const maxIdempotencyKey = 255

// maxToken is the size of the stack buffer in which tokens are built. A longer token costs an extra
// allocation.
const maxToken = 320

var (
	errKeyRepeated = errors.New("more than one Idempotency-Key")
	errKeyInvalid  = errors.New("Idempotency-Key must be 1 to 255 visible ASCII characters")
)

// tokenSource generates the token under which the store counts a visit once.
//
// The first letter separates generated tokens from those made of an Idempotency-Key. The
// latter also contain the counter's key, because the store keeps tokens across keys:
// the same Idempotency-Key at counters with different keys means two visits. The parts are
// separated by spaces, which none of them can contain.
type tokenSource struct {
	generatedPrefix string // prefix of generated tokens, unique to this process
	clientPrefix    string // prefix of tokens made of an Idempotency-Key
	seq             atomic.Uint64
}

// newTokenSource returns a tokenSource whose generated tokens have a random prefix of 128 bits, so
// that two processes, or one process before and after a restart, never share a token.
func newTokenSource(key string) *tokenSource {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	return &tokenSource{
		generatedPrefix: "v " + base64.RawURLEncoding.EncodeToString(id[:]) + " ",
		clientPrefix:    "k " + key + " ",
	}
}

// next returns the token for a visit. keyCount is the number of Idempotency-Key headers in the
// request, and key is the value of the last one.
func (t *tokenSource) next(keyCount int, key []byte) (string, error) {
	var buf [maxToken]byte
	switch keyCount {
	case 0:
		return string(strconv.AppendUint(append(buf[:0], t.generatedPrefix...), t.seq.Add(1), 36)), nil
	case 1:
		if len(key) > maxIdempotencyKey || !isVisibleASCII(key) {
			return "", errKeyInvalid
		}
		return string(append(append(buf[:0], t.clientPrefix...), key...)), nil
	default:
		return "", errKeyRepeated
	}
}

// isVisibleASCII reports whether s is not empty and consists of visible ASCII (VCHAR of RFC 5234:
// no space, no control character).
func isVisibleASCII[T ~string | ~[]byte](s T) bool {
	for i := range len(s) {
		if s[i] < 0x21 || s[i] > 0x7e {
			return false
		}
	}
	return len(s) > 0
}
