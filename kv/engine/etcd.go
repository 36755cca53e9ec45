package engine

import "pingd/kv/engine/mvcc"

// EtcdCommand returns the command that carries req in the log: PINGD.ETCD payload. Its reply is a
// bulk string that mvcc.DecodeResponse reads, or an ordinary error reply (OOM, MISCONF, budget).
func EtcdCommand(req *mvcc.Request) Command { panic("stub") }

// Etcd returns the etcd keyspace as of the last applied entry, without locking. It is never nil: a
// cluster that has never used the keyspace has an empty view at revision 1.
func (e *Engine) Etcd() *mvcc.View { panic("stub") }

// OnEtcdChange sets a function that is called, without locks, after an entry or Restore has changed
// the result of Etcd. It must not block. Set it before the first Apply.
func (e *Engine) OnEtcdChange(fn func()) { panic("stub") }
