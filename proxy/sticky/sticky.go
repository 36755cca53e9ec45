// Package sticky implements sticky sessions, like HAProxy's "cookie NAME insert": a cookie keeps a
// client on the same backend.
//
// The value of the cookie is a keyed hash of the backend's name. It reveals nothing about the
// backends, clients cannot forge it, and every proxy that has the key accepts it.
package sticky

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Len is the length of a Mark.
const Len = 16

// Mark is the cookie value that identifies a backend.
type Mark [Len]byte

// MarkOf returns the mark of a service's backend, hashed with key.
func MarkOf(key []byte, service, server string) (m Mark) {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("sticky\x00" + service + "\x00" + server))
	hex.Encode(m[:], mac.Sum(nil)[:Len/2])
	return m
}

// CheckName returns an error if name is not valid for a cookie (RFC 6265 section 4.1.1).
func CheckName(name string) error {
	if name == "" || len(name) > 64 {
		return fmt.Errorf("%q is not a valid cookie name: it must have 1 to 64 characters", name)
	}
	for i := range len(name) {
		if c := name[i]; c <= ' ' || c >= 0x7f || bytes.IndexByte([]byte(`()<>@,;:\"/[]?={}`), c) >= 0 {
			return fmt.Errorf("%q is not a valid cookie name: %q is not allowed", name, c)
		}
	}
	return nil
}

// Find returns the value of the first cookie with the given name in a Cookie header (RFC 6265
// section 4.2.1), or nil.
func Find(header []byte, name string) []byte {
	for len(header) > 0 {
		var pair []byte
		pair, header, _ = bytes.Cut(header, []byte(";"))
		pair = bytes.Trim(pair, " \t")
		if len(pair) > len(name) && pair[len(name)] == '=' && string(pair[:len(name)]) == name {
			return pair[len(name)+1:]
		}
	}
	return nil
}

// AppendSetCookie appends the Set-Cookie header line for m. The cookie lasts for the browser
// session, and scripts cannot read it. If secure is true, it has SameSite=None, so that it is also
// sent when another site embeds this one. Browsers allow that setting only over TLS.
func AppendSetCookie(dst []byte, name string, m *Mark, secure bool) []byte {
	dst = append(dst, "Set-Cookie: "...)
	dst = append(dst, name...)
	dst = append(dst, '=')
	dst = append(dst, m[:]...)
	dst = append(dst, "; Path=/; HttpOnly; SameSite="...)
	if secure {
		dst = append(dst, "None; Secure"...)
	} else {
		dst = append(dst, "Lax"...)
	}
	return append(dst, '\r', '\n')
}
