package engine

import "pingd/kv/engine/keyspace"

// Freeze returns the current state for hashing, in constant time. It does not affect a
// Snapshot; see keyspace.Store.Freeze.
func (e *Engine) Freeze() *keyspace.Frozen { return e.store.Freeze() }
