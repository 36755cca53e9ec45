package engine

import (
	"bytes"
	"slices"
	"strings"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// RegistriesPrefix begins the keys in which processes declare the prefixes under which their backends
// register, because a store node does not know the --prefix and --route flags of other processes.
// The value is a list of prefixes, one on each line.
const RegistriesPrefix = keyspace.StatePrefix + "registries/"

// Reading the declared prefixes visits all system keys, so the list is reused.
const (
	// registriesMaxAge is for how many milliseconds of log time the list is reused.
	registriesMaxAge = 1000
	// fewOwnKeys is the number of keys up to which the list is also read after a key was added or removed.
	fewOwnKeys = 4096
)

// registryList holds the prefixes under which backends register.
type registryList struct {
	prefixes []string
	readAt   int64 // log time
	ownKeys  int   // at that time, up to fewOwnKeys
}

// registryPrefixes returns the default prefix, Options.Keep and the declared prefixes. The caller
// holds the store's lock.
func (e *Engine) registryPrefixes() []string {
	cache := &e.reserve.registries
	now, ownKeys := e.store.Now, min(e.store.SystemKeys(0), fewOwnKeys)
	if list := cache.Load(); list != nil && list.ownKeys == ownKeys && list.readAt <= now && now < list.readAt+registriesMaxAge {
		return list.prefixes
	}
	prefixes := slices.Clone(e.memory.keep)
	e.store.EachSystemKey(func(ent *keyspace.Entry) {
		if hasPrefix(ent.Name(), RegistriesPrefix) {
			prefixes = slices.AppendSeq(prefixes, strings.SplitSeq(string(value.Bytes(ent.Val, nil)), "\n"))
		}
	})
	prefixes = slices.DeleteFunc(prefixes, func(p string) bool { return p == "" || p == keyspace.StatePrefix })
	slices.Sort(prefixes)
	prefixes = slices.Compact(prefixes)
	cache.Store(&registryList{prefixes: prefixes, readAt: now, ownKeys: ownKeys})
	return prefixes
}

// isRegistration reports whether a key of database 0 registers a backend. The caller holds the
// store's lock.
func (e *Engine) isRegistration(key []byte) bool {
	return !isState(key) && slices.ContainsFunc(e.registryPrefixes(), func(prefix string) bool { return hasPrefix(key, prefix) })
}

// isState reports whether a key of database 0 holds state that nodes share.
func isState(key []byte) bool { return hasPrefix(key, keyspace.StatePrefix) }

func hasPrefix(key []byte, prefix string) bool { return bytes.HasPrefix(key, []byte(prefix)) }
