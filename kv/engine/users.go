package engine

import "pingd/kv/engine/keyspace"

// userCommands store the ACL users. PINGD.USERS replies with their version, which grows with each
// change.
var userCommands = commandFuncs{
	"pingd.user":  cmdUser,
	"pingd.users": func(c *Call) { c.Int(int64(c.Store.Users.Version)) },
}

// cmdUser implements PINGD.USER name rules before, a compare-and-swap. If the user's current rules
// equal before, it stores rules (see acl.User.Encode), or deletes the user if rules is empty, and
// replies with the new version of the users. Otherwise it replies with the current rules.
//
// The client's node computes the new rules. Replicas only store the text, so that they all keep the
// same rules even if their versions know different commands.
func cmdUser(c *Call) {
	name := string(c.Args[1])
	if current := c.Store.Users.Rules[name]; current != string(c.Args[3]) {
		c.BulkString(current)
		return
	}
	c.Store.Users.Set(name, string(c.Args[2]))
	c.Int(int64(c.Store.Users.Version))
}

// Users returns the stored ACL users. The map must not be changed.
func (e *Engine) Users() keyspace.Users {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.Users
}

// OnUsers sets a function that is called after a change of the users, on the goroutine that
// applied it. Set it before the first Apply and the first Restore.
func (e *Engine) OnUsers(fn func()) { e.onUsers = fn }
