package engine

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
)

// The bridge keeps the registry equal in database 0 and in the etcd keyspace, so that a backend can
// register through either API and is seen through both. It covers the keys under the prefixes in
// mvcc.Settings.Bridged, except for the keys under /pingd/.
//
// The first Configure request switches the bridge on. From then on it covers /app/servers/, the
// prefixes of every Configure request, and the prefixes that processes declare (see RegistriesPrefix).
// A prefix is never removed. When a prefix is added, the keys of both sides are merged, and the Redis
// string wins if a key is on both sides, because the proxies are already using it. A prefix that covers
// too much data to be a registry is not added (see mayMerge). If a process has declared it, the next
// attempt follows a Configure request or a change of the declaration.
//
// Package keyspace notes which bridged keys have changed in database 0, and the etcd keyspace has its
// history. After each top-level command, and after the expiry at the start of an entry, the engine
// copies the changed keys to the other side. So no reader sees the sides differ, MSET, a transaction or
// a script is one revision, and a rollback leaves no trace. These are the rules:
//
//   - An etcd put acts like SET, and so removes the Redis TTL. A delete acts like DEL, and the end of a
//     lease like an expiry.
//   - A Redis change becomes a revision only if the value differs, so the renewal of a registration is
//     silent. The revision is a put without a lease, which detaches the key from its etcd lease.
//   - A key can therefore have both a lease and a TTL only if a Redis client has set the TTL without
//     changing the value. Whichever ends first removes the key on both sides.
//   - A Redis value that is not a string, or is larger than keyspace.MaxBridgedSize, counts as absent.
//     It stays in Redis until an etcd put replaces it.
//   - Flushes, SWAPDB and eviction leave bridged keys alone, as they do system keys. Only the
//     flush within PINGD.LOAD, with which a restore replaces all data, removes them on both sides.

// These limit the bridged prefixes. They are part of the log format.
const (
	maxBridgedPrefixes = 64
	maxBridgedPrefix   = 1024    // bytes
	smallMerge         = 4 << 20 // bytes; see mayMerge
)

// settleBridge copies the pending changes of database 0 to the etcd keyspace.
func (c *Call) settleBridge() {
	if c.Store.Etcd.HasRedisChanges() {
		c.copyToEtcd()
	}
}

// copyToEtcd makes one revision of the bridged keys that have changed in database 0, and bridges the
// prefixes that were declared. The copies were charged when the keys changed.
func (c *Call) copyToEtcd() {
	var ops []mvcc.Op
	var declared []string
	for _, change := range c.Store.Etcd.TakeRedisChanges() {
		ent := c.Store.Lookup(0, change.Key)
		switch {
		case !isStateKey(change.Key):
			ops = c.appendMirrorOp(ops, change, ent)
		case string(value.Bytes(valueOf(ent), nil)) != change.Declared: // a renewal must not cost a pass over database 0
			declared = appendDeclared(declared, ent)
		}
	}
	c.mirror(ops)
	c.bridgeDeclared(declared)
}

// bridgeDeclared bridges those of the declared prefixes that are new and within the limits.
func (c *Call) bridgeDeclared(declared []string) {
	prefixes, _ := c.newPrefixes(nil, declared)
	if len(prefixes) == 0 {
		return
	}
	if _, err := c.addPrefixes(mvcc.Settings{Bridged: prefixes}); err == nil || len(prefixes) == 1 {
		return
	}
	for _, prefix := range prefixes {
		_, _ = c.addPrefixes(mvcc.Settings{Bridged: []string{prefix}}) // nobody waits for the result
	}
}

// appendMirrorOp appends the operation that makes the etcd keyspace agree with ent, unless it agrees
// already. ent is the Redis entry of the changed key, or nil.
func (c *Call) appendMirrorOp(ops []mvcc.Op, change keyspace.RedisChange, ent *keyspace.Entry) []mvcc.Op {
	current := c.Store.Etcd.Keys.Peek().Get(change.Key)
	text := value.Bytes(valueOf(ent), nil)
	switch {
	case current != nil && text != nil && bytes.Equal(current.Value, text):
		return ops
	case isBridgeable(ent):
		return append(ops, mvcc.Op{Put: &mvcc.Put{Key: change.Key, Value: text}})
	case current == nil:
		return ops
	}
	del := &mvcc.Delete{KeyRange: mvcc.KeyRange{Key: change.Key}}
	if change.Expired {
		del.Cause = mvcc.Expired
	}
	return append(ops, mvcc.Op{Delete: del})
}

// isBridgeable reports whether ent, which may be nil, holds a value that the etcd keyspace can take.
func isBridgeable(ent *keyspace.Entry) bool {
	switch v := valueOf(ent).(type) {
	case *value.Text, *value.Number:
		return len(ent.Name())+value.Len(v) <= keyspace.MaxBridgedSize
	}
	return false
}

// mirror applies changes that came from database 0 to the etcd keyspace, as one revision.
func (c *Call) mirror(ops []mvcc.Op) {
	if len(ops) > 0 {
		c.Store.Etcd.Keys.Mirror(c.Now, ops)
	}
}

// copyToRedis applies the changes of bridged etcd keys after a revision to database 0, which must have
// no pending changes of its own. The history must be complete, as it always is for the newest revision.
func (c *Call) copyToRedis(revision int64) {
	etcd := c.Store.Etcd
	view := etcd.Keys.Peek()
	if view.Revision() == revision {
		return
	}
	for kv := range view.Changes(revision + 1) {
		if etcd.Bridges(kv.Key) {
			c.setFromEtcd(kv)
		}
	}
	etcd.ForgetRedisChanges()
}

// copyExpiriesToRedis removes the bridged keys whose leases have ended since the state before.
func (c *Call) copyExpiriesToRedis(before *mvcc.View) {
	etcd := c.Store.Etcd
	view := etcd.Keys.Peek()
	if view.Compacted() <= before.Revision()+1 {
		c.copyToRedis(before.Revision())
		return
	}
	// The history is kept so briefly that some of the deletions are compacted already.
	for kv := range etcd.BridgedKeysOf(before) {
		if view.Get(kv.Key) == nil {
			c.setFromEtcd(&mvcc.KeyValue{Key: kv.Key, Cause: mvcc.Expired})
		}
	}
	etcd.ForgetRedisChanges()
}

// loadEtcd applies a Load request, which leaves no history to copy from. Loaded keys reach database 0
// like puts. Load.Clear removes the bridged keys that have a lease. The other bridged keys stay, like
// the registrations of running processes in any restore.
func (c *Call) loadEtcd(req *mvcc.Request) (*mvcc.Response, error) {
	etcd := c.Store.Etcd
	before := etcd.Keys.View()
	response, err := etcd.Keys.Apply(c.etcdEnv(), req)
	if err != nil {
		return nil, err
	}
	for _, kv := range req.Load.KVs {
		if etcd.Bridges(kv.Key) {
			c.setFromEtcd(kv)
		}
	}
	if req.Load.Clear {
		var kept []mvcc.Op
		for kv := range etcd.BridgedKeysOf(before) {
			switch {
			case etcd.Keys.Peek().Get(kv.Key) != nil: // loaded again
			case kv.Lease != 0:
				c.setFromEtcd(&mvcc.KeyValue{Key: kv.Key})
			default:
				kept = append(kept, mvcc.Op{Put: &mvcc.Put{Key: kv.Key, Value: kv.Value}})
				c.charge((keyspace.BridgedKeyBytes + len(kv.Key) + len(kv.Value)) / copiedPerStep)
			}
		}
		c.mirror(kept)
	}
	etcd.ForgetRedisChanges()
	response.Revision = etcd.Keys.Peek().Revision()
	return response, nil
}

// setFromEtcd sets or deletes the Redis string of an etcd key, and records the keyspace event. It uses
// the store directly, because no permission or expiry may stop half of a change.
func (c *Call) setFromEtcd(kv *mvcc.KeyValue) {
	ent := c.Store.Lookup(0, kv.Key)
	switch {
	case kv.Deleted() && ent == nil:
	case kv.Deleted() && kv.Cause == mvcc.Expired:
		c.Store.Remove(0, ent)
		c.expired++
		c.NotifyIn(0, ClassExpired, "expired", kv.Key)
	case kv.Deleted():
		c.Store.Remove(0, ent)
		c.NotifyIn(0, ClassGeneric, "del", kv.Key)
	case ent == nil:
		if c.newKeys {
			c.NotifyIn(0, ClassNew, "new", kv.Key)
		}
		c.Store.CreateString(0, kv.Key, kv.Value)
		c.NotifyIn(0, ClassString, "set", kv.Key)
	default:
		c.Store.Touch(0, ent)
		c.Store.ReplaceString(0, ent, kv.Value)
		c.Store.SetExpire(0, ent, 0)
		c.NotifyIn(0, ClassString, "set", kv.Key)
	}
}

// configureEtcd applies a Configure request with the default prefix added, and then bridges the declared
// prefixes, which cannot make the request fail.
func (c *Call) configureEtcd(req *mvcc.Request) (*mvcc.Response, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	settings := *req.Configure
	prefixes, complete := c.newPrefixes(nil, append([]string{keyspace.RegistryPrefix}, settings.Bridged...))
	if !complete {
		return nil, mvcc.ErrInvalid
	}
	settings.Bridged = prefixes
	response, err := c.addPrefixes(settings)
	if err != nil {
		return nil, err
	}
	var declared []string
	c.Store.EachSystemKey(func(ent *keyspace.Entry) {
		if hasPrefix(ent.Name(), RegistriesPrefix) {
			declared = appendDeclared(declared, ent)
		}
	})
	slices.Sort(declared) // EachSystemKey has no order
	c.bridgeDeclared(declared)
	response.Revision = c.Store.Etcd.Keys.Peek().Revision()
	return response, nil
}

// newPrefixes appends to chosen the candidates whose keys are not covered yet. complete is false if it
// had to leave out a candidate because of the limits.
func (c *Call) newPrefixes(chosen, candidates []string) (_ []string, complete bool) {
	if len(candidates) == 0 {
		return chosen, true
	}
	complete = true
	bridged := c.Store.Etcd.Keys.Peek().Settings().Bridged
	for _, candidate := range candidates {
		c.charge(elementSteps + len(bridged) + len(chosen))
		covers := func(prefix string) bool { return strings.HasPrefix(candidate, prefix) }
		switch {
		case candidate == "" || covers(keyspace.StatePrefix):
		case slices.ContainsFunc(bridged, covers) || slices.ContainsFunc(chosen, covers):
		case len(candidate) > maxBridgedPrefix || len(bridged)+len(chosen) >= maxBridgedPrefixes:
			complete = false
		default:
			chosen = append(chosen, candidate)
		}
	}
	return chosen, complete
}

// addPrefixes applies settings whose Bridged lists only new prefixes, and merges the keys under those
// prefixes. On an error nothing changes.
func (c *Call) addPrefixes(settings mvcc.Settings) (*mvcc.Response, error) {
	etcd := c.Store.Etcd
	fromRedis, fromEtcd, ok := c.planMerge(settings)
	if !ok {
		return nil, mvcc.ErrTooMuchWork
	}
	response, err := etcd.Keys.Apply(mvcc.Env{Now: c.Now, Random: c.Random}, &mvcc.Request{Configure: &settings})
	if err != nil {
		return nil, err
	}
	etcd.UpdatePrefixes()
	c.mirror(fromRedis)
	for _, kv := range fromEtcd {
		c.setFromEtcd(kv)
	}
	etcd.ForgetRedisChanges()
	response.Revision = etcd.Keys.Peek().Revision()
	return response, nil
}

// planMerge returns the changes that make the two sides agree under the prefixes that settings
// is about to add. ok is false if the copies are too large.
//
// Only the system keys have an index, so any other prefix needs a pass over database 0. The pass
// is rare. It is not charged, because a large store could otherwise never get a bridge.
func (c *Call) planMerge(settings mvcc.Settings) (fromRedis []mvcc.Op, fromEtcd []*mvcc.KeyValue, ok bool) {
	etcd, prefixes := c.Store.Etcd, settings.Bridged
	// indexOf returns the first of the prefixes that makes a key bridged, or -1.
	indexOf := func(key []byte) int {
		i := slices.IndexFunc(prefixes, func(prefix string) bool { return hasPrefix(key, prefix) })
		if i < 0 || isStateKey(key) || etcd.Bridges(key) {
			return -1
		}
		return i
	}
	var entries []*keyspace.Entry
	size := 0
	collect := func(ent *keyspace.Entry) bool {
		if indexOf(ent.Name()) >= 0 && isBridgeable(ent) {
			entries = append(entries, ent)
			size += keyspace.BridgedKeyBytes + len(ent.Name()) + value.Len(ent.Val)
		}
		return true
	}
	coversUserKeys := slices.ContainsFunc(prefixes, func(prefix string) bool { return !keyspace.IsSystemKey([]byte(prefix)) })
	if coversUserKeys {
		c.Store.Each(0, collect)
	} else {
		c.Store.EachSystemKey(func(ent *keyspace.Entry) { collect(ent) })
	}
	for i, prefix := range prefixes {
		for kv := range etcd.Keys.Peek().Keys(mvcc.Prefix([]byte(prefix)), 0 /* current revision */) {
			if indexOf(kv.Key) == i && !isBridgeable(c.Store.Lookup(0, kv.Key)) {
				fromEtcd = append(fromEtcd, kv)
				size += keyspace.BridgedKeyBytes + len(kv.Key) + len(kv.Value)
			}
		}
	}
	if coversUserKeys && !c.mayMerge(int64(size), settings.Quota) {
		return nil, nil, false
	}
	if !c.afford(int64(size/copiedPerStep), int64(size)) {
		return nil, nil, false
	}
	slices.SortFunc(entries, func(a, b *keyspace.Entry) int { return bytes.Compare(a.Name(), b.Name()) })
	for _, ent := range entries {
		fromRedis = c.appendMirrorOp(fromRedis, keyspace.RedisChange{Key: ent.Name()}, ent)
	}
	return fromRedis, fromEtcd, true
}

// mayMerge reports whether there is room for size bytes of copies. A prefix such as "app:" may cover an
// application's data, whose copy would fill the store or the quota. A small merge is always allowed,
// because a cache is always full. newQuota is 0 unless the quota is about to change.
func (c *Call) mayMerge(size, newQuota int64) bool {
	m, stats := &c.meter, c.Store.Etcd.Keys.Peek().Stats()
	room := cmp.Or(newQuota, stats.Quota) - stats.Bytes
	if m.MaxMemory > 0 {
		room = min(room, m.room()-c.growth())
	}
	// A merge that is refused here uses none of the budget, which leaves it for the next prefix.
	withinBudget := !m.hasBudget() || size <= int64(m.remaining().Bytes)
	return withinBudget && size <= max(room, smallMerge)
}
