package keyspace

import (
	"encoding/binary"
	"maps"
	"slices"

	"pingd/kv/engine/value"
)

// Users holds the rules of the ACL users by user name. Users are not keys, so that no command,
// script or key pattern of a client can reach them. The zero value is empty.
type Users struct {
	Version uint64            // grows with each change
	Rules   map[string]string // never changed in place: snapshots and readers share it
}

// Set sets the rules of a user. Empty rules remove the user.
func (u *Users) Set(name, rules string) {
	next := maps.Clone(u.Rules)
	if next == nil {
		next = map[string]string{}
	}
	next[name] = rules
	if rules == "" {
		delete(next, name)
	}
	*u = Users{Version: u.Version + 1, Rules: next}
}

// appendUsers appends the snapshot record of the users. It appends nothing if no user was ever set.
func appendUsers(dst []byte, u Users) []byte {
	if u.Version == 0 {
		return dst
	}
	dst = binary.AppendUvarint(append(dst, recordUsers), u.Version)
	dst = binary.AppendUvarint(dst, uint64(len(u.Rules)))
	for _, name := range slices.Sorted(maps.Keys(u.Rules)) {
		dst = value.AppendBytes(dst, []byte(name))
		dst = value.AppendBytes(dst, []byte(u.Rules[name]))
	}
	return dst
}

func decodeUsers(d *value.Decoder) Users {
	u := Users{Version: d.Uvarint(), Rules: map[string]string{}}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		name := string(d.Bytes())
		u.Rules[name] = string(d.Bytes())
	}
	return u
}
