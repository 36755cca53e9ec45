package engine

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// Limit says how much memory the data may take, and which keys are evicted to stay within that. It
// corresponds to Redis's settings maxmemory, maxmemory-policy and maxmemory-samples. Only the
// leader's limit matters: the leader writes its evictions to the log, so that all replicas remove
// the same keys.
type Limit struct {
	Bytes   int64  // as in Stats.Bytes; 0 means a share of the capacity (see SetCapacity)
	Policy  string // one of Policies; empty means noeviction
	Samples int    // keys that are sampled for each eviction

	BudgetSteps int64 // Budget.Steps; 0: DefaultSteps
	BudgetBytes int64 // Budget.Bytes; 0: a share of the memory that is free
}

// Policies are the values of maxmemory-policy.
var Policies = []string{
	"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
}

func (l *Limit) evicts() bool { return l.Policy != "" && l.Policy != "noeviction" }

// memoryLimit holds the engine's limit and the current size of the data.
type memoryLimit struct {
	limit          atomic.Pointer[Limit] // the limit in effect
	used           atomic.Int64          // Stats.Bytes after the latest Apply
	nothingToEvict atomic.Bool           // Evictions has found no key to remove
	keep           []string              // prefixes of keys in database 0 that are never evicted
	candidates     []candidate           // the best keys from earlier samples, for Evictions

	capacity atomic.Int64 // see SetCapacity

	mu         sync.Mutex // held while limit changes
	configured Limit      // the argument of SetLimit
}

// SetLimit changes the limit immediately. If the policy changes between LRU and LFU, the usage
// statistics of all keys are reset.
func (e *Engine) SetLimit(l Limit) {
	e.store.Lock()
	defer e.store.Unlock()
	if lfu := strings.HasSuffix(l.Policy, "-lfu"); lfu != e.usage.lfu {
		e.usage.lfu = lfu
		e.usage.clear(e.store)
	}
	e.memory.mu.Lock()
	defer e.memory.mu.Unlock()
	e.memory.configured = l
	e.memory.updateLimit()
	e.countMemory()
}

// updateLimit derives the limit that is in effect. The caller holds m.mu.
func (m *memoryLimit) updateLimit() {
	l := m.configured
	l.Bytes = cmp.Or(l.Bytes, derivedLimit(m.capacity.Load()))
	m.limit.Store(&l)
	m.nothingToEvict.Store(false)
}

// countMemory updates the size of the data and grows the usage table after a change. The caller
// holds the store's lock.
func (e *Engine) countMemory() {
	e.usage.grow(e.store)
	e.memory.used.Store(e.usedBytes())
}

// OverLimit reports whether the data takes more memory than the limit.
func (e *Engine) OverLimit() bool {
	l := e.memory.limit.Load()
	return l != nil && l.Bytes > 0 && e.memory.used.Load() > l.Bytes
}

// RefusesGrowth reports whether the data is over the limit and nothing can be removed.
func (e *Engine) RefusesGrowth() bool {
	return e.OverLimit() && (e.memory.nothingToEvict.Load() || !e.memory.limit.Load().evicts())
}

// ParseBytes parses a size as Redis's configuration does (memtoull): an integer with an optional
// unit b, k, kb, m, mb, g or gb. k is 1000, and kb is 1024.
func ParseBytes(v string) (int64, bool) {
	digits := strings.TrimRight(v, "bBkKmMgG")
	unit, ok := map[string]int64{
		"": 1, "b": 1, "k": 1e3, "kb": 1 << 10, "m": 1e6, "mb": 1 << 20, "g": 1e9, "gb": 1 << 30,
	}[strings.ToLower(v[len(digits):])]
	n, err := strconv.ParseInt(digits, 10, 64)
	if !ok || err != nil || n < 0 || n > math.MaxInt64/unit {
		return 0, false
	}
	return n * unit, true
}

// evictedMark is the literal reply that marks a transaction as an eviction. Clients cannot create
// such a transaction. A release that does not know the mark runs it as an ordinary transaction,
// which also removes the key but with the event "del".
var (
	evictedMark = []byte("+evicted\r\n")
	delWord     = []byte("DEL")
)

// evictionCommand returns the transaction that evicts a key unless its version has changed.
func evictionCommand(db uint8, name []byte, version uint64) Command {
	return Command{DB: db, Proto: 2, Txn: &Txn{
		Watch: []Watch{{DB: db, Key: name, Version: version}},
		Cmds:  []Command{{DB: db, Proto: 2, Literal: evictedMark}, {DB: db, Proto: 2, Args: [][]byte{delWord, name}}},
	}}
}

func isEviction(txn *Txn) bool {
	return len(txn.Cmds) == 2 && len(txn.Watch) == 1 && bytes.Equal(txn.Cmds[0].Literal, evictedMark)
}

// evict runs a transaction from evictionCommand, whose key is known to exist. It replies exactly as
// the ordinary transaction would, so that all replicas agree on the reply.
func (c *Call) evict(txn *Txn) {
	if w := txn.Watch[0]; w.DB == 0 && c.Store.Etcd.Bridges(w.Key) {
		c.NullArray() // its prefix was bridged after the leader had chosen the key
		return
	}
	c.Array(2)
	c.Out = append(c.Out, evictedMark...)
	c.DB = txn.Watch[0].DB
	ent := c.Store.Lookup(c.DB, txn.Watch[0].Key)
	c.Remove(ent)
	c.Notify(ClassEvicted, "evicted", ent.Name())
	c.evicted++
	c.Int(1)
}
