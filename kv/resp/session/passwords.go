package session

import (
	"crypto/sha256"
	"crypto/subtle"
	"net"
)

// Passwords holds the passwords of the default user. While a secret is being rotated, the old and
// the new one are both valid.
type Passwords struct {
	Full []string // passwords that grant all permissions
	Apps []string // passwords that grant the restricted permissions of an application

	// Limited reports whether the client's TLS certificate restricts it to the permissions of an
	// application. It is used only if there are no passwords, and may be nil.
	Limited func(net.Conn) bool
}

// None reports whether there are no passwords, in which case every connection is authenticated.
func (p *Passwords) None() bool { return len(p.Full)+len(p.Apps) == 0 }

// Identify sets the client's permissions from its certificate, if there are no passwords. Call it
// after the TLS handshake.
func (s *Session) Identify(conn net.Conn) {
	if p := &s.srv.passwords; p.None() && p.Limited != nil && p.Limited(conn) {
		s.limitedByCertificate = true
		s.becomeDefaultUser(true /* limited */)
	}
}

// Matches reports whether password is one of the valid passwords. It compares digests in constant
// time, so that its duration reveals neither their content nor their length.
func Matches(password []byte, valid []string) bool {
	got, found := sha256.Sum256(password), 0
	for _, r := range valid {
		want := sha256.Sum256([]byte(r))
		found |= subtle.ConstantTimeCompare(got[:], want[:])
	}
	return found == 1
}
