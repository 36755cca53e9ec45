package tlscert

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Ticket keys encrypt the tickets with which clients resume sessions (RFC 8446 section
// 4.6.1). All proxies of a cluster have the same keys, so that a client can resume with any
// of them. A leaked key decrypts the TLS 1.2 sessions that were resumed with it, so keys
// are rotated often and deleted once they are no longer needed.
const (
	// RotateEvery is the age at which the newest key is replaced.
	RotateEvery = 4 * time.Hour
	// keyLifetime is how long a key decrypts tickets.
	keyLifetime = 24 * time.Hour
	maxKeys     = int(keyLifetime/RotateEvery) + 2
	keySize     = 32
)

// errTicketKeys is returned for an invalid list of keys.
var errTicketKeys = errors.New("not a list of ticket keys")

// TicketKey is a session ticket key.
type TicketKey struct {
	Made   time.Time `json:"made"`
	Secret []byte    `json:"secret"`
}

// TicketKeys are the keys of a cluster, the newest first.
type TicketKeys []TicketKey

// Rotate returns the keys to use at now, and whether they differ from k. It adds a key if the
// newest is too old, and drops expired keys. A key that is dated in the future because of a wrong
// clock counts as new.
func (k TicketKeys) Rotate(now time.Time) (TicketKeys, bool) {
	kept := slices.Clone(k)
	kept = slices.DeleteFunc(kept, func(t TicketKey) bool { return now.Sub(t.Made) >= keyLifetime })
	kept = kept[:min(len(kept), maxKeys)]
	if len(kept) > 0 && now.Sub(kept[0].Made) < RotateEvery {
		return kept, len(kept) != len(k)
	}
	fresh := TicketKey{Made: now, Secret: make([]byte, keySize)}
	_, _ = rand.Read(fresh.Secret) // never fails
	kept = append(TicketKeys{fresh}, kept...)
	return kept[:min(len(kept), maxKeys)], true
}

// Secrets returns the keys for tls.Config.SetSessionTicketKeys.
func (k TicketKeys) Secrets() [][keySize]byte {
	all := make([][keySize]byte, len(k))
	for i, t := range k {
		copy(all[i][:], t.Secret)
	}
	return all
}

// Encode returns the keys in the form that ParseTicketKeys accepts.
func (k TicketKeys) Encode() ([]byte, error) {
	text, err := json.Marshal(k)
	if err != nil {
		return nil, fmt.Errorf("encode ticket keys: %w", err)
	}
	return text, nil
}

// ParseTicketKeys parses the result of Encode.
func ParseTicketKeys(text []byte) (k TicketKeys, err error) {
	if err := json.Unmarshal(text, &k); err != nil {
		return nil, fmt.Errorf("%w: %w", errTicketKeys, err)
	}
	for _, t := range k {
		if len(t.Secret) != keySize {
			return nil, fmt.Errorf("%w: a key has %d bytes", errTicketKeys, len(t.Secret))
		}
	}
	slices.SortStableFunc(k, func(a, b TicketKey) int { return b.Made.Compare(a.Made) })
	return k[:min(len(k), maxKeys)], nil
}
