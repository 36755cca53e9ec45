package access

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"sync"
)

// A token is "USER.SEALED", both parts in unpadded URL-safe base64. SEALED is the padded password,
// encrypted with AES-GCM and a random nonce. Nodes of different versions must accept each other's
// tokens, so neither the format nor the key derivation may change.
const (
	// keyIterations makes deriving a key, and so each guess of a password, take tens of milliseconds.
	keyIterations = 100_000
	keySalt       = "pingd etcd token 1 "

	// A password is padded with paddingMark and then zero bytes to a multiple of paddedSize, which
	// hides its length.
	paddingMark = 0x80
	paddedSize  = 64

	// maxToken is above the length of a token with the longest user name and password.
	maxToken = 3 * maxCredential
)

// anyPassword takes the place of the password's hash for a user with the rule nopass.
const anyPassword = "nopass"

var tokenEncoding = base64.RawURLEncoding

// sealToken returns a new token.
func sealToken(key cipher.AEAD, user, password string) string {
	padded := make([]byte, (len(password)/paddedSize+1)*paddedSize)
	padded[copy(padded, password)] = paddingMark
	return tokenEncoding.EncodeToString([]byte(user)) + "." + tokenEncoding.EncodeToString(key.Seal(nil, nil, padded, nil))
}

// parseToken splits a token into its parts, without verifying it.
func parseToken(token string) (user string, sealed []byte, ok bool) {
	userText, sealedText, found := strings.Cut(token, ".")
	if !found || len(token) > maxToken {
		return "", nil, false
	}
	name, nameErr := tokenEncoding.DecodeString(userText)
	sealed, sealedErr := tokenEncoding.DecodeString(sealedText)
	return string(name), sealed, nameErr == nil && sealedErr == nil && len(sealed) > paddedSize
}

// unsealPassword returns the password in a token. ok is false if the token has another key or is damaged.
func unsealPassword(key cipher.AEAD, sealed []byte) (password string, ok bool) {
	padded, err := key.Open(nil, nil, sealed, nil)
	end := bytes.LastIndexByte(padded, paddingMark)
	if err != nil || end < 0 {
		return "", false
	}
	return string(padded[:end]), true
}

// tokenKeys caches the keys of tokens. Keys are derived only for the passwords of existing users,
// so clients cannot make the node repeat that work.
type tokenKeys struct {
	iterations int // keyIterations, except in tests

	mu   sync.Mutex
	keys map[keySource]func() cipher.AEAD // each function derives its key once, without holding mu
}

// keySource is what a key is derived from.
type keySource struct{ user, passwordHash string }

// maxCachedKeys limits the size of tokenKeys, which keeps the keys of former passwords too. A full
// cache is emptied.
const maxCachedKeys = 1 << 16

// get returns the key for the tokens of one password of a user.
func (k *tokenKeys) get(user, passwordHash string) cipher.AEAD {
	source := keySource{user: user, passwordHash: passwordHash}
	k.mu.Lock()
	derive := k.keys[source]
	if derive == nil {
		if k.keys == nil || len(k.keys) >= maxCachedKeys {
			k.keys = map[keySource]func() cipher.AEAD{}
		}
		derive = sync.OnceValue(func() cipher.AEAD { return source.deriveKey(k.iterations) })
		k.keys[source] = derive
	}
	k.mu.Unlock()
	return derive()
}

// deriveKey panics on an error, because only invalid constants can cause one.
func (s keySource) deriveKey(iterations int) cipher.AEAD {
	const keySize = 32
	key, err := pbkdf2.Key(sha256.New, s.passwordHash, []byte(keySalt+s.user), iterations, keySize)
	if err != nil {
		panic(err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err)
	}
	return aead
}
