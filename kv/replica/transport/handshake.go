package transport

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// Purpose is the purpose of a connection. The dialer sends it in the handshake.
type Purpose byte

// The purposes of a connection.
const (
	Raft    Purpose = 1 // Raft's requests; within one cluster
	Forward Purpose = 2 // clients' commands for the leader; within one cluster
	Control Purpose = 3 // other requests; also for nodes without a cluster

	Replication Purpose = 4 // a pipeline of Raft's entries; within one cluster
)

// carriesRaft reports whether a connection carries requests of Raft.
func (p Purpose) carriesRaft() bool { return p == Raft || p == Replication }

// Identity identifies a node in a handshake.
type Identity struct {
	Cluster  string // empty while the node belongs to no cluster
	Name     string
	Instance string // random ID of the node's data directory
}

// Errors of Dial.
var (
	ErrSecret  = errors.New("wrong cluster secret\nhint: give every node the same --secret-file")
	ErrCluster = errors.New("node belongs to another cluster\nhint: to join that cluster, start with an empty --data")
	ErrProto   = errors.New("not a pingd cluster bus of this version\nhint: --join takes Redis addresses; --raft-addr is the address of the bus")
	ErrTLS     = errors.New("one side speaks TLS and the other does not\nhint: give every node its --tls-cert, --tls-key and --tls-ca")
	ErrRefused = errors.New("node is not ready for this connection")
)

const (
	magic        = "PINGDBUS"
	version      = 1
	nonceLen     = 32
	randomLen    = 16             // random part of a dialer's nonce; the rest is its first proof
	maxField     = 255            // bytes of one field of an Identity
	helloMinimum = len(magic) + 2 // magic, version and purpose
)

// Status bytes of the listener in a handshake.
const (
	statusOK       = 0
	statusSecret   = 1
	statusCluster  = 2
	statusRefused  = 3
	statusTLS      = 4
	statusUnproven = 5 // the hello has no valid proof; nodes up to log format version 3 do not know this status
)

// safeSecretLength is the length at which a secret cannot be guessed even offline, by somebody who
// holds a proof. 32 hexadecimal digits are 128 bits.
const safeSecretLength = 32

// WantsTLS is the response of a listener that requires TLS to a dialer that does not use it. It is
// the byte statusTLS.
const WantsTLS = "\x04"

func statusError(s byte) error {
	switch s {
	case statusOK:
		return nil
	case statusSecret, statusUnproven:
		return ErrSecret
	case statusCluster:
		return ErrCluster
	case statusRefused:
		return ErrRefused
	case statusTLS:
		return ErrTLS
	}
	return ErrProto
}

// dialHandshake performs the dialer's side of a handshake and returns the listener's identity. The
// proof in the hello, the dialer's first message, uses helloSecret. The listener may prove that it
// knows any of secrets.
func dialHandshake(c net.Conn, helloSecret string, secrets []string, self Identity, p Purpose, deadline time.Time) (Identity, error) {
	if err := c.SetDeadline(deadline); err != nil {
		return Identity{}, err
	}
	binding, err := channelBinding(c)
	if err != nil {
		return Identity{}, err
	}
	hello := append(make([]byte, 0, 512), magic...)
	hello = append(hello, version, byte(p))
	hello = appendIdentity(hello, self)
	hello = appendRandom(hello, randomLen)
	hello = append(hello, proveHello(helloSecret, binding, hello)...)
	if _, err := c.Write(hello); err != nil {
		return Identity{}, err
	}
	response := make([]byte, 1, 512)
	if _, err := io.ReadFull(c, response); err != nil {
		return Identity{}, hangupError(err)
	}
	if err := statusError(response[0]); err != nil {
		return Identity{}, err
	}
	response, peer, err := readIdentity(c, response)
	if err != nil {
		return Identity{}, err
	}
	var proof [sha256.Size]byte
	if _, err := io.ReadFull(c, proof[:]); err != nil {
		return Identity{}, err
	}
	shared := slices.IndexFunc(secrets, func(s string) bool {
		return hmac.Equal(proof[:], prove(s, "listener", binding, hello, response))
	})
	if shared < 0 {
		return Identity{}, ErrSecret
	}
	if _, err := c.Write(prove(secrets[shared], "dialer", binding, hello, response)); err != nil {
		return Identity{}, err
	}
	var last [1]byte
	if _, err := io.ReadFull(c, last[:]); err != nil {
		return Identity{}, hangupError(err)
	}
	if err := statusError(last[0]); err != nil {
		return Identity{}, err
	}
	return peer, c.SetDeadline(time.Time{})
}

// hangupError returns ErrProto if the peer closed the connection instead of responding, and err
// otherwise.
func hangupError(err error) error {
	if errors.Is(err, io.EOF) {
		return ErrProto
	}
	return err
}

// acceptHandshake performs the listener's side of a handshake. admit returns the status for a peer
// that has proved that it knows one of the secrets.
func acceptHandshake(c net.Conn, secrets []string, self Identity, deadline time.Time, admit func(Identity, Purpose) byte) (Identity, Purpose, error) {
	if err := c.SetDeadline(deadline); err != nil {
		return Identity{}, 0, err
	}
	hello := make([]byte, helloMinimum, 512)
	if _, err := io.ReadFull(c, hello); err != nil {
		return Identity{}, 0, err
	}
	switch {
	case isTLS(hello):
		return Identity{}, 0, ErrTLS
	case string(hello[:len(magic)]) != magic || hello[len(magic)] != version:
		return Identity{}, 0, ErrProto
	}
	p := Purpose(hello[len(magic)+1])
	if p < Raft || p > Replication {
		return Identity{}, 0, ErrProto
	}
	hello, peer, err := readIdentity(c, hello)
	if err != nil {
		return Identity{}, 0, err
	}
	binding, err := channelBinding(c)
	if err != nil {
		return peer, p, err
	}
	secret, ok := matchSecret(hello, secrets, binding)
	if !ok && !mayProveFirst(secrets[0], self, peer) {
		_, _ = c.Write([]byte{statusUnproven}) // the dialer may have left
		return peer, p, fmt.Errorf("%w; a node from before 0.2 may need a secret of at least %d characters to join", ErrSecret, safeSecretLength)
	}
	response := appendIdentity([]byte{statusOK}, self)
	response = appendRandom(response, nonceLen)
	full := append(response[:len(response):len(response)], prove(secret, "listener", binding, hello, response)...)
	if _, err := c.Write(full); err != nil {
		return Identity{}, 0, err
	}
	var proof [sha256.Size]byte
	if _, err := io.ReadFull(c, proof[:]); err != nil {
		// The dialer has rejected this node's proof, and logs that itself, or it has
		// timed out.
		return peer, p, fmt.Errorf("read the dialer's proof: %w", err)
	}
	status := byte(statusSecret)
	if hmac.Equal(proof[:], prove(secret, "dialer", binding, hello, response)) {
		status = admit(peer, p)
	}
	if _, err := c.Write([]byte{status}); err != nil {
		return peer, p, err
	}
	if err := statusError(status); err != nil {
		return peer, p, err
	}
	return peer, p, c.SetDeadline(time.Time{})
}

// matchSecret returns the secret with which the proof in a hello was made. If no secret matches, it
// returns the first secret and false.
func matchSecret(hello []byte, secrets []string, binding []byte) (secret string, ok bool) {
	text, proof := hello[:len(hello)-nonceLen+randomLen], hello[len(hello)-nonceLen+randomLen:]
	for _, s := range secrets {
		if hmac.Equal(proof, proveHello(s, binding, text)) {
			return s, true
		}
	}
	return secrets[0], false
}

// mayProveFirst reports whether the listener may send its proof to a dialer that has not proved
// itself, as nodes up to log format version 3 expect. The proof lets its holder test guesses of the
// secret. It is therefore sent only if guessing is pointless or hopeless, or if the dialer knows
// the cluster's random ID and so is a member.
func mayProveFirst(secret string, self, peer Identity) bool {
	return secret == "" || len(secret) >= safeSecretLength ||
		(self.Cluster != "" && hmac.Equal([]byte(peer.Cluster), []byte(self.Cluster)))
}

// proveHello computes the proof at the end of a hello, which replaces the second half of the nonce.
func proveHello(secret string, binding, hello []byte) []byte {
	return prove(secret, "hello", binding, hello, nil)[:nonceLen-randomLen]
}

// prove computes the proof of one side. With an empty secret it proves only that both
// sides have none.
func prove(secret, side string, binding, hello, response []byte) []byte {
	m := hmac.New(sha256.New, []byte(secret))
	m.Write([]byte(side))
	m.Write(binding)
	m.Write(hello)
	m.Write(response)
	return m.Sum(nil)
}

// channelBinding returns a value that only the two ends of a TLS connection know (RFC 9266), or nil
// without TLS. It ties the proofs to this connection, so that a man in the middle cannot relay
// them, even with a certificate that both ends accept.
func channelBinding(c net.Conn) ([]byte, error) {
	secured, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil, nil
	}
	s := secured.ConnectionState()
	binding, err := s.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
	if err != nil {
		return nil, fmt.Errorf("bind to TLS: %w", err)
	}
	return binding, nil
}

// isTLS reports whether first is the beginning of a TLS handshake (RFC 8446, section
// 5.1).
func isTLS(first []byte) bool { return len(first) >= 2 && first[0] == 0x16 && first[1] == 3 }

func appendRandom(dst []byte, n int) []byte {
	dst = append(dst, make([]byte, n)...)
	_, _ = rand.Read(dst[len(dst)-n:]) // never fails: crypto/rand
	return dst
}

// appendIdentity appends the three fields of id, each after one byte with its length.
func appendIdentity(dst []byte, id Identity) []byte {
	for _, s := range []string{id.Cluster, id.Name, id.Instance} {
		s = s[:min(len(s), maxField)]
		dst = append(dst, byte(len(s)))
		dst = append(dst, s...)
	}
	return dst
}

// readIdentity reads an identity and a nonce, and appends the bytes to seen.
func readIdentity(r io.Reader, seen []byte) ([]byte, Identity, error) {
	var id Identity
	var buf [maxField + 1]byte
	for _, field := range []*string{&id.Cluster, &id.Name, &id.Instance} {
		if _, err := io.ReadFull(r, buf[:1]); err != nil {
			return nil, id, err
		}
		n := int(buf[0])
		if _, err := io.ReadFull(r, buf[1:1+n]); err != nil {
			return nil, id, err
		}
		*field = string(buf[1 : 1+n])
		seen = append(seen, buf[:1+n]...)
	}
	if _, err := io.ReadFull(r, buf[:nonceLen]); err != nil {
		return nil, id, err
	}
	return append(seen, buf[:nonceLen]...), id, nil
}
