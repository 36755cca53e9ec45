package datacmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"pingd/kv/client"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/monitor/clusterstatus"
	"pingd/proxy/vip"
)

// System keys are the keys in which pingd keeps its own state. In a running cluster they are not
// data: they do not make the cluster count as non-empty, and a restore never removes or overwrites
// them. The lease of a virtual address, for example, is all that keeps a second machine from taking
// the address.
//
// Some system keys in a backup are "process state": they describe the processes that ran when the
// backup was taken, and a restore leaves them out.

var (
	// Keys with registrationPrefixes are process state if they have an expiry. A key without an
	// expiry was set by a user.
	registrationPrefixes = []string{keyspace.RegistryPrefix, client.OptionsPrefix, clusterstatus.SilencesPrefix}

	// Keys with processStatePrefixes are always process state.
	processStatePrefixes = []string{
		clusterstatus.Prefix, engine.RegistriesPrefix, vip.KeyPrefix, "/pingd/rate/", "/pingd/proxy/state/", "/pingd/proxy/tickets",
		"/pingd/proxy/acme/lock", "/pingd/proxy/acme/token/", "/pingd/proxy/acme/proof/",
	}
)

// The key prefixes of settings that keep requests away from backends.
const (
	maintenancePrefix = "/pingd/proxy/maintenance/"
	overridesPrefix   = "/pingd/proxy/servers/"
)

// isProcessState reports whether a key of a backup describes a process that ran when the backup was taken.
func isProcessState(db uint8, name []byte, expireAt int64) bool {
	if db != 0 || !keyspace.IsSystemKey(name) {
		return false
	}
	key := string(name)
	return hasAnyPrefix(key, processStatePrefixes) || (expireAt != 0 && hasAnyPrefix(key, registrationPrefixes))
}

func hasAnyPrefix(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// keyStore is the part of client.Client that lists keys.
type keyStore interface {
	Sizes(ctx context.Context) ([]int64, error)
	Do(ctx context.Context, args ...any) (any, error)
}

// fewKeys is the number of keys up to which a census lists the user's keys. Processes add and remove
// their keys at any time, so a difference of two counts cannot prove that a cluster is empty.
const fewKeys = 10_000

// census describes the keys of a running cluster.
type census struct {
	systemKeys map[string]bool // the set of system keys
	userKeys   int64           // the number of all other keys; approximate above fewKeys
}

// takeCensus separates the keys of a cluster into system keys and the user's data.
func takeCensus(ctx context.Context, store keyStore) (census, error) {
	sizes, err := store.Sizes(ctx)
	if err != nil {
		return census{}, err
	}
	// SCAN returns system keys only for a pattern that begins with a slash.
	state, err := scanKeys(ctx, store, keyspace.StatePrefix)
	if err != nil {
		return census{}, err
	}
	registries, err := declaredRegistries(ctx, store, state)
	if err != nil {
		return census{}, err
	}
	// The options of a registration identify it even if no process has declared its prefix.
	hasOptions := func(key string) bool { return state[client.OptionsPrefix+key] }

	// Registrations are system keys outside keyspace.StatePrefix. List the prefixes that may hold
	// them or, in a small cluster, all keys.
	prefixes := registries
	listsAllKeys := sizes[0] <= int64(fewKeys+len(state))
	if listsAllKeys {
		prefixes = []string{keyspace.RegistryPrefix, ""}
	}
	others := map[string]bool{}
	for _, prefix := range prefixes {
		keys, err := scanKeys(ctx, store, prefix)
		if err != nil {
			return census{}, err
		}
		for key := range keys {
			if !strings.HasPrefix(key, keyspace.StatePrefix) {
				others[key] = true
			}
		}
	}
	c := census{systemKeys: state}
	for key := range others {
		if hasAnyPrefix(key, registries) || hasOptions(key) {
			ttl, err := store.Do(ctx, "PTTL", key)
			if err != nil {
				return census{}, err
			}
			if ttl != noExpiry {
				c.systemKeys[key] = true
				continue
			}
		}
		c.userKeys++
	}
	if !listsAllKeys {
		c.userKeys = max(c.userKeys, sizes[0]-int64(len(c.systemKeys)))
	}
	for _, size := range sizes[1:] {
		c.userKeys += size
	}
	return c, nil
}

// noExpiry is the reply of PTTL for a key that exists and does not expire.
const noExpiry = int64(-1)

// declaredRegistries returns the prefixes under which the processes of the cluster register backends.
// state is the set of keys below keyspace.StatePrefix.
func declaredRegistries(ctx context.Context, store keyStore, state map[string]bool) ([]string, error) {
	prefixes := []string{keyspace.RegistryPrefix}
	for key := range state {
		if !strings.HasPrefix(key, engine.RegistriesPrefix) {
			continue
		}
		reply, err := store.Do(ctx, "GET", key)
		if err != nil {
			return nil, err
		}
		lines, _ := reply.(string) // nil if the process has just stopped
		prefixes = append(prefixes, strings.Fields(lines)...)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes), nil
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// scanKeys returns the keys of database 0 that begin with a prefix.
func scanKeys(ctx context.Context, store keyStore, prefix string) (map[string]bool, error) {
	keys := map[string]bool{}
	for cursor := "0"; ; {
		reply, err := store.Do(ctx, "SCAN", cursor, "MATCH", globEscaper.Replace(prefix)+"*", "COUNT", 1000)
		if err != nil {
			return nil, err
		}
		parts, _ := reply.([]any)
		if len(parts) != 2 {
			return nil, fmt.Errorf("SCAN: unexpected reply %T", reply)
		}
		cursor, _ = parts[0].(string)
		names, _ := parts[1].([]any)
		for _, name := range names {
			if key, ok := name.(string); ok {
				keys[key] = true
			}
		}
		if cursor == "0" {
			return keys, nil
		}
	}
}
