package acl

import (
	"bytes"
	"slices"

	"pingd/kv/spec"
)

// Sees reports whether the user may learn that a key exists. As in Redis, the names of ordinary
// keys are visible whatever the user's patterns are. A key under /pingd/, which holds pingd's own
// state, has to match one of the patterns.
func (u *User) Sees(key []byte) bool {
	if !bytes.HasPrefix(key, []byte(spec.StatePrefix)) {
		return true
	}
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allKeys || s.permitsKey(key, 0 /* neither read nor write */) })
}

// Sees is User.Sees for the current rules of the account. A nil account is an operator, who sees
// everything. A deleted user sees nothing.
func (a *Account) Sees(key []byte) bool {
	if a == nil {
		return true
	}
	u, _ := a.User()
	return u != nil && u.Sees(key)
}

// SeesText reports whether the account may see a text from another client, such as a channel or an
// argument. The name of a key may start anywhere in the text, as in __keyspace@0__:/pingd/x.
func (a *Account) SeesText(text []byte) bool {
	at := bytes.Index(text, []byte(spec.StatePrefix))
	return at < 0 || a.Sees(text[at:])
}

// SeesCommand reports whether the account may see a command from another client.
func (a *Account) SeesCommand(args [][]byte) bool {
	return a == nil || !slices.ContainsFunc(args, func(arg []byte) bool { return !a.SeesText(arg) })
}
