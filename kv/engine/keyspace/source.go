package keyspace

import (
	"encoding/binary"

	"pingd/kv/engine/value"
)

// Source identifies the Redis server that this store is copying during a migration, and the
// position that the copy has reached. It changes in the same log entry as the data, so that each
// write of the Redis server is applied exactly once. The zero value means that there is no source.
type Source struct {
	Version uint64 // grows with each change
	State   string // opaque to this package; empty if there is no source
}

// SetSource sets the state of the copy. While there is a source, user keys do not expire on their
// own. The source deletes each key when it expires there, and until then its commands may rely on
// the key.
func (s *Store) SetSource(state string) {
	hadSource, hasSource := s.Source.State != "", state != ""
	s.Source = Source{Version: s.Source.Version + 1, State: state}
	if hasSource != hadSource {
		s.setExpirySuspended(hasSource)
	}
}

// ExpirySuspended reports whether the entry must be kept even if it has expired, because a Source
// decides when to remove it.
func (s *Store) ExpirySuspended(ent *Entry) bool {
	return s.Source.State != "" && !IsSystemKey(ent.Name())
}

// setExpirySuspended suspends or resumes the expiry of user keys in all databases.
func (s *state) setExpirySuspended(on bool) {
	for _, d := range s.databases {
		switch {
		case d == nil:
		case on:
			d.suspendExpiry()
		default:
			d.resumeExpiry()
		}
	}
}

// suspendExpiry moves user keys to the suspended queue. System keys keep expiring, because pingd's
// processes renew them.
func (d *database) suspendExpiry() {
	d.suspended, d.expiries = d.expiries, newExpiryQueue()
	for ent := range d.systemKeys {
		if ent.ExpireAt != 0 {
			d.suspended.Delete(expiry{at: ent.ExpireAt, ent: ent})
			d.expiries.Set(expiry{at: ent.ExpireAt, ent: ent})
		}
	}
}

// resumeExpiry reverses suspendExpiry.
func (d *database) resumeExpiry() {
	d.expiries.Scan(func(e expiry) bool {
		d.suspended.Set(e)
		return true
	})
	d.expiries, d.suspended = d.suspended, nil
}

// appendSource appends the snapshot record of the source. It appends nothing if there never was a
// source.
func appendSource(dst []byte, s Source) []byte {
	if s.Version == 0 {
		return dst
	}
	return value.AppendBytes(binary.AppendUvarint(append(dst, recordSource), s.Version), []byte(s.State))
}

func decodeSource(d *value.Decoder) Source {
	return Source{Version: d.Uvarint(), State: string(d.Bytes())}
}
