package server

import (
	"bytes"
	"slices"

	"pingd/kv/engine/keyspace"
)

// Sees reports whether the client may learn that a key exists: see engine.User.Sees. It is safe for
// concurrent use.
func (c *conn) Sees(key []byte) bool {
	acc := c.account.Load()
	if acc == nil {
		return true
	}
	r := acc.rights.Load()
	return r != nil && r.Sees(key)
}

// seesText reports whether the client may see a text of another client, such as a channel or an
// argument. The text may contain the name of a key anywhere, as __keyspace@0__:/pingd/x does.
func (c *conn) seesText(text []byte) bool {
	at := bytes.Index(text, []byte(keyspace.StatePrefix))
	return at < 0 || c.Sees(text[at:])
}

// seesCommand reports whether the client may see a command of another client.
func (c *conn) seesCommand(args [][]byte) bool {
	return c.account.Load() == nil || !slices.ContainsFunc(args, func(arg []byte) bool { return !c.seesText(arg) })
}
