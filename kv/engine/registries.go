package engine

import (
	"bytes"
	"slices"
	"strings"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// RegistriesPrefix is the prefix of the keys in which processes declare where their backends
// register. A store node needs these declarations because it does not know the --prefix and --route
// flags of other processes. The value of such a key is a list of key prefixes, one on each line.
const RegistriesPrefix = keyspace.RegistriesPrefix

// Reading the declared prefixes visits all system keys, so the list is reused.
const (
	// registriesMaxAge is for how many milliseconds of log time the list is reused.
	registriesMaxAge = 1000
	// While there are fewer than maxTrackedSystemKeys system keys, the list is also read again
	// whenever their number changes.
	maxTrackedSystemKeys = 4096
)

// registryList holds the prefixes under which backends register.
type registryList struct {
	prefixes   []string
	readAt     int64 // log time
	systemKeys int   // the number of system keys at readAt, at most maxTrackedSystemKeys
}

// registryPrefixes returns the default prefix, Options.Keep and the declared prefixes. The caller
// holds the store's lock.
//
// The prefixes matter when memory or disk is full: the store then still accepts registrations,
// from a reserve (see the type reserve).
func (e *Engine) registryPrefixes() []string {
	cache := &e.reserve.registries
	now, systemKeys := e.store.Now, min(e.store.SystemKeys(0), maxTrackedSystemKeys)
	list := cache.Load()
	isFresh := list != nil && list.readAt <= now && now < list.readAt+registriesMaxAge
	if isFresh && list.systemKeys == systemKeys {
		return list.prefixes
	}
	prefixes := slices.Clone(e.memory.keep)
	e.store.EachSystemKey(func(ent *keyspace.Entry) {
		if hasPrefix(ent.Name(), RegistriesPrefix) {
			prefixes = appendDeclared(prefixes, ent)
		}
	})
	prefixes = slices.DeleteFunc(prefixes, func(p string) bool { return p == "" || p == keyspace.StatePrefix })
	slices.Sort(prefixes)
	prefixes = slices.Compact(prefixes)
	cache.Store(&registryList{prefixes: prefixes, readAt: now, systemKeys: systemKeys})
	return prefixes
}

// appendDeclared appends the prefixes in a key under RegistriesPrefix. ent may be nil.
func appendDeclared(prefixes []string, ent *keyspace.Entry) []string {
	return slices.AppendSeq(prefixes, strings.SplitSeq(string(value.Bytes(valueOf(ent), nil)), "\n"))
}

// isRegistration reports whether a key of database 0 registers a backend. The caller holds the
// store's lock.
func (e *Engine) isRegistration(key []byte) bool {
	return !isStateKey(key) && slices.ContainsFunc(e.registryPrefixes(), func(prefix string) bool { return hasPrefix(key, prefix) })
}

// isStateKey reports whether a key of database 0 is under /pingd/, where nodes keep their shared
// state.
func isStateKey(key []byte) bool { return hasPrefix(key, keyspace.StatePrefix) }

func hasPrefix(key []byte, prefix string) bool { return bytes.HasPrefix(key, []byte(prefix)) }
