package engine

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// A lease is a key that expires unless its owner keeps renewing it: a backend's registration, or a
// key under one of leasePrefixes. While the log cannot be written (a stall), no lease can be
// renewed, so the expiry of a lease says nothing about its owner. This file freezes time for leases
// during a stall. Other keys under /pingd/, such as login sessions and silences, expire as usual.
var leasePrefixes = []string{keyspace.StatePrefix + "options", keyspace.StatePrefix + "nodes/", RegistriesPrefix}

// After a stall, a lease gets the time that it had left when the stall began, within these bounds
// in milliseconds.
const (
	minLeaseExtension = 10_000
	maxLeaseExtension = 600_000
)

// isLease reports whether a key of database 0 is a lease. The caller holds the store's lock.
func (e *Engine) isLease(key []byte) bool {
	return slices.ContainsFunc(leasePrefixes, func(prefix string) bool { return hasPrefix(key, prefix) }) || e.isRegistration(key)
}

// ReadStalled replaces Read while the log cannot be written. Commands that read leases see them as
// they were at log time.
func (e *Engine) ReadStalled(now int64, cmds []Command, out *Replies) {
	for i := range cmds {
		at := now
		if e.readsLeases(&cmds[i]) {
			at = 0 // Read uses log time if that is later
		}
		e.Read(at, cmds[i:i+1], out)
	}
}

// readsLeases reports whether a command reads leases and no other key, or lists the keys under a
// prefix that contains leases.
func (e *Engine) readsLeases(c *Command) bool {
	if c.Txn != nil {
		return !slices.ContainsFunc(c.Txn.Cmds, func(inner Command) bool { return !e.readsLeases(&inner) })
	}
	cmd := c.Resolve()
	if c.DB != 0 || cmd == nil || !cmd.ArityOK(len(c.Args)) {
		return false
	}
	e.store.RLock()
	defer e.store.RUnlock()
	if pattern := listedPattern(cmd, c.Args); pattern != nil {
		listed := literalPrefix(pattern)
		// covers reports whether the listing includes the keys under a prefix.
		covers := func(prefix string) bool { return len(listed) > 0 && strings.HasPrefix(prefix, string(listed)) }
		return e.isLease(listed) || slices.ContainsFunc(leasePrefixes, covers) || slices.ContainsFunc(e.registryPrefixes(), covers)
	}
	keys, leases := 0, 0
	cmd.EachKey(c.Args, func(key []byte) {
		keys++
		if e.isLease(key) {
			leases++
		}
	})
	return keys > 0 && leases == keys
}

// listedPattern returns the pattern of KEYS or SCAN, or nil.
func listedPattern(cmd *spec.Command, args [][]byte) (pattern []byte) {
	switch cmd.Name {
	case "keys":
		return args[1]
	case "scan":
		for i := 2; i+1 < len(args); i += 2 {
			if isWord(args[i], "MATCH") {
				pattern = args[i+1]
			}
		}
	}
	return pattern
}

// literalPrefix returns the bytes with which every match of a glob pattern begins.
func literalPrefix(pattern []byte) (prefix []byte) {
	for i := 0; i < len(pattern); i++ {
		switch pattern[i] {
		case '*', '?', '[':
			return prefix
		case '\\':
			i = min(i+1, len(pattern)-1)
		}
		prefix = append(prefix, pattern[i])
	}
	return prefix
}

// LeaseExtensions returns the commands that give all leases time to be renewed after a stall of the
// log. now is the wall clock in unix milliseconds. The commands must be applied before log time
// advances. If there are etcd leases, one command needs a newer log format version: see LevelOf.
func (e *Engine) LeaseExtensions(now int64) (cmds []Command) {
	e.store.RLock()
	defer e.store.RUnlock()
	if etcd := e.store.Etcd; etcd != nil && etcd.Keys.Peek().Stats().Leases > 0 {
		cmds = append(cmds, ExtendCommand(now))
	}
	extend := func(ent *keyspace.Entry) {
		left := ent.ExpireAt - e.store.Now
		end := now + min(max(left, minLeaseExtension), maxLeaseExtension)
		if left > 0 && end > ent.ExpireAt && e.isLease(ent.Name()) {
			words := [][]byte{[]byte("PEXPIREAT"), bytes.Clone(ent.Name()), strconv.AppendInt(nil, end, 10), []byte("GT")}
			cmds = append(cmds, Command{Proto: 2, Args: words})
		}
	}
	if slices.ContainsFunc(e.registryPrefixes(), func(prefix string) bool { return !keyspace.IsSystemKey([]byte(prefix)) }) {
		// Some backends register under a custom prefix, which the index of system keys does not
		// cover.
		e.store.EachExpiringBefore(now+maxLeaseExtension, extend)
	} else {
		e.store.EachSystemKey(extend)
	}
	return cmds
}
