package engine

import "pingd/kv/engine/mvcc"

// Stats describes the data of an engine.
type Stats struct {
	Keys        [Databases]int `json:"keys"`         // user keys, including expired keys that are not removed yet
	Expires     [Databases]int `json:"expires"`      // user keys with an expiry time
	Fields      [Databases]int `json:"fields"`       // hashes with fields that expire
	Bytes       int64          `json:"bytes"`        // approximate memory of all data, including tokens, scripts and the etcd keyspace
	Tokens      int            `json:"tokens"`       // remembered by ONCE and ONCEINCR
	Scripts     int            `json:"scripts"`      // known to EVALSHA
	ScriptMem   int            `json:"script_bytes"` // approximate memory of the scripts
	Libraries   int            `json:"libraries"`    // libraries of functions
	Functions   int            `json:"functions"`
	FunctionMem int            `json:"function_bytes"`
	UnixMilli   int64          `json:"unix_ms"`       // log time
	Etcd        EtcdStats      `json:"etcd,omitzero"` // zero until etcd's API is used
}

// EtcdStats describes the etcd keyspace.
type EtcdStats struct {
	mvcc.Stats
	BridgedKeys int64 `json:"bridged_keys"` // how many of the keys are shared with database 0
}

// Counters counts events in this process since it started. The counts are not replicated.
type Counters struct {
	Expired      int64 // keys that expired
	ExpiredField int64 // fields of hashes that expired
	Evicted      int64 // keys that were removed to make room (Limit)
	Hits, Misses int64 // keys found and not found by read-only commands
}

// Counters returns the current counts.
func (e *Engine) Counters() Counters {
	return Counters{
		Expired: e.expired.Load(), ExpiredField: e.expiredFields.Load(), Evicted: e.evicted.Load(), Hits: e.hits.Load(), Misses: e.misses.Load(),
	}
}

// tokenOverhead is the approximate memory of a token without its reply.
const tokenOverhead = 72

// Stats returns the current statistics.
func (e *Engine) Stats() Stats {
	e.store.RLock()
	defer e.store.RUnlock()
	libraries, functions := e.store.Functions.Len()
	s := Stats{
		Libraries: libraries, Functions: functions,
		Tokens: e.store.Tokens.Len(), UnixMilli: e.store.Now, Bytes: e.usedBytes(),
		Scripts: e.store.Scripts.Len(), ScriptMem: e.store.Scripts.Bytes(),
		FunctionMem: e.store.Functions.Bytes(),
	}
	for db := range uint8(Databases) {
		s.Keys[db] = e.store.Size(db) - e.store.SystemKeys(db)
		s.Expires[db] = e.store.Expires(db) - e.store.SystemExpires(db)
		s.Fields[db] = e.store.FieldExpires(db)
	}
	if etcd := e.store.Etcd; etcd != nil {
		s.Etcd.Stats = etcd.Keys.Peek().Stats()
		s.Etcd.BridgedKeys = int64(etcd.CountBridgedKeys())
	}
	return s
}

// usedBytes returns Stats.Bytes. The caller holds the store's lock.
func (e *Engine) usedBytes() int64 {
	tokens := e.store.Tokens
	n := int64(tokens.Len()*tokenOverhead + tokens.Bytes() + e.store.Scripts.Bytes() + e.store.Functions.Bytes())
	for db := range uint8(Databases) {
		n += e.store.Bytes(db)
	}
	return n + e.store.Etcd.Bytes()
}
