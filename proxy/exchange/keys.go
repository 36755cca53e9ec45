package exchange

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
)

// KeyGenerator generates values for the Idempotency-Key header, by which a backend recognizes a
// retry of a request that it has already processed. A key consists of 96 random bits in hex, a
// dash, and a counter in base 36. Create the generator with NewKeyGenerator. It is not safe for
// concurrent use.
type KeyGenerator struct {
	prefix string
	next   uint64
}

// NewKeyGenerator returns a generator whose keys differ from the keys of every other generator.
func NewKeyGenerator() *KeyGenerator {
	var b [12]byte
	_, _ = rand.Read(b[:]) // crypto/rand crashes the process rather than return an error
	return &KeyGenerator{prefix: hex.EncodeToString(b[:]) + "-"}
}

// Append appends the next key.
func (k *KeyGenerator) Append(dst []byte) []byte {
	k.next++
	dst = append(dst, k.prefix...)
	return strconv.AppendUint(dst, k.next, 36)
}
