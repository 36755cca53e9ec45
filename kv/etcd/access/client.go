package access

import (
	"slices"

	"pingd/kv/acl"
	"pingd/kv/engine/mvcc"
	"pingd/kv/spec"
)

// role says where the permissions of a client come from.
type role uint8

const (
	nobody      role = iota // has not been identified, and may do nothing
	operator                // may do everything
	application             // may use all keys, but not administer the cluster
	aclUser                 // has the rules of its account
)

// Client is an identified client. Its methods use the user's current rules, so a stream may keep a
// Client and ask again later. It permits nothing once the user has been deleted or disabled, or has
// lost the password that the client logged in with.
type Client struct {
	role         role
	passwordHash string // of the password that the client logged in with, or anyPassword

	// The following fields are set only for an aclUser.
	account *acl.Account
	log     *acl.Log
	peer    string // the client's address
}

// permission is what an ACL user needs for one kind of operation.
type permission struct {
	onKey, onRange []*spec.Command // the commands that are needed for a single key and for a range
	use            spec.KeyFlags
}

var (
	readPermission   = permission{onKey: commands("get"), onRange: commands("get", "scan"), use: spec.Access}
	putPermission    = permission{onKey: commands("set"), onRange: commands("set"), use: spec.Update}
	deletePermission = permission{onKey: commands("del"), onRange: commands("del"), use: spec.Delete}

	// adminCommands do on the Redis port what Snapshot and MoveLeader do.
	adminCommands = commands("pingd|backup", "pingd|transfer")
)

func commands(names ...string) (cmds []*spec.Command) {
	for _, name := range names {
		cmds = append(cmds, spec.Named(name))
	}
	return cmds
}

// allKeys selects every key, because a key cannot be empty.
var allKeys = mvcc.KeyRange{Key: []byte{0}, End: []byte{0}}

// V2Prefix begins the keys that record the directories of the v2 API and their TTLs. Whoever can
// change these keys can make any directory expire, so that needs the permission for all keys.
const V2Prefix = "pingd:v2:"

var v2Keys = mvcc.Prefix([]byte(V2Prefix))

func overlapsV2Keys(r mvcc.KeyRange) bool { return v2Keys.Contains(r.Key) || r.Contains(v2Keys.Key) }

// Restricted reports whether the client may be refused some keys. Only then does Check use its view.
func (c Client) Restricted() bool { return c.role != operator && c.role != application }

// Valid reports whether the client's login is still valid.
func (c Client) Valid() bool { return !c.Restricted() || c.currentRules() != nil }

// currentRules returns the rules of an ACL user whose login is still valid, and otherwise nil.
func (c Client) currentRules() *acl.User {
	rules := rulesOf(c.account)
	if rules == nil || !rules.On || (!rules.NoPass && !slices.Contains(rules.Passwords, c.passwordHash)) {
		return nil
	}
	return rules
}

// MayRead reports whether the client may read and watch all keys that r can contain.
func (c Client) MayRead(r mvcc.KeyRange) bool { return c.permits(&readPermission, r) }

// MayWrite reports whether the client may put and delete all keys that r can contain.
func (c Client) MayWrite(r mvcc.KeyRange) bool {
	return c.permits(&putPermission, r) && c.permits(&deletePermission, r)
}

// MayAdminister is needed for Snapshot, Defragment, Hash, MoveLeader and changing alarms.
func (c Client) MayAdminister() bool {
	if c.role == application {
		return false
	}
	return !slices.ContainsFunc(adminCommands, func(cmd *spec.Command) bool { return !c.permitsCommand(cmd) })
}

// permitsCommand reports whether the client may run a command with at least some keys, and logs a refusal.
func (c Client) permitsCommand(cmd *spec.Command) bool {
	if !c.Restricted() {
		return true
	}
	rules := c.currentRules()
	if rules != nil && !rules.PermitsCommand(cmd) {
		logRefusal(c.log, c.peer, c.account.Name, acl.DeniedCommand.String(), cmd.Name)
		return false
	}
	return rules != nil
}

// permits reports whether the client has a permission for all keys in r, and logs a refusal.
func (c Client) permits(p *permission, r mvcc.KeyRange) bool {
	if c.hasPermission(p, r) {
		return true
	}
	cmds := p.onRange
	if len(r.End) == 0 {
		cmds = p.onKey
	}
	// permitsCommand logs the refusal if a command is the reason.
	if !slices.ContainsFunc(cmds, func(cmd *spec.Command) bool { return !c.permitsCommand(cmd) }) {
		logRefusal(c.log, c.peer, c.account.Name, acl.DeniedKey.String(), string(r.Key))
	}
	return false
}

// hasPermission is permits without the log.
func (c Client) hasPermission(p *permission, r mvcc.KeyRange) bool {
	if !c.Restricted() {
		return true
	}
	if p != &readPermission && overlapsV2Keys(r) {
		r = allKeys
	}
	rules := c.currentRules()
	switch {
	case rules == nil:
		return false
	case len(r.End) == 0:
		return rules.PermitsKey(p.onKey, p.use, r.Key)
	case len(r.End) == 1 && r.End[0] == 0:
		return rules.PermitsRange(p.onRange, p.use, r.Key, nil /* no end */)
	}
	return rules.PermitsRange(p.onRange, p.use, r.Key, r.End)
}
