package server

import (
	"slices"
	"strings"

	"pingd/kv/acl"
	"pingd/kv/resp/session"
	"pingd/kv/spec"
)

// This file applies package acl to connections. conn.account holds the rules of the client's user.
// It is nil for an operator, who may do everything. Applications, which log in with a secret of their
// own, share an account with fixed rules that protect pingd's own keys and the node.

const msgNoAuth = "NOAUTH Authentication required."

// configuredSecrets classifies the passwords of a server for package acl.
func configuredSecrets(p session.Passwords) acl.Secrets {
	switch {
	case p.None():
		return acl.NoSecret
	case len(p.Apps) > 0:
		return acl.ApplicationSecret
	}
	return acl.OperatorSecret
}

// usersChanged updates the accounts from the store. Like Redis, it closes the connections of deleted
// users, and the connections with a subscription that the new rules of their user do not permit.
func (s *Server) usersChanged() {
	stored := s.cfg.Store.Engine().Users()
	deleted, modified := s.accounts.Update(stored.Version, stored.Rules)
	if len(deleted)+len(modified) == 0 {
		return
	}
	for _, client := range s.clients.All() {
		c, ok := client.(*conn)
		if !ok {
			continue
		}
		acc := c.account.Load()
		switch {
		case acc == nil:
		case slices.Contains(deleted, acc):
			c.End()
		case slices.Contains(modified, acc) && c.subscribed.Load():
			if u, _ := acc.User(); u != nil && !s.hub.AllSubscriptions(c, u.PermitsChannel) {
				c.End()
			}
		}
	}
}

// Login implements session.Users. It logs the client in as a user that ACL SETUSER has created.
func (c *conn) Login(name string, password []byte) bool {
	if c.tryLogin(name, password) {
		return true
	}
	c.srv.refreshUsers(c.ctx) // the user may have just been created through another node
	if c.tryLogin(name, password) {
		return true
	}
	c.logRefusal("auth", strings.ToUpper(c.lastCommand.Name), name)
	return false
}

// tryLogin logs in with the users that this node currently knows.
func (c *conn) tryLogin(name string, password []byte) bool {
	acc := c.srv.accounts.Authenticate(name, password)
	if acc == nil {
		return false
	}
	previous := c.account.Swap(acc)
	if acc.Deleted() { // usersChanged may have run too early to find this connection
		c.account.Store(previous)
		return false
	}
	return true
}

// Default implements session.Users. It logs the client in as the user named "default", with the
// permissions of an application if limited is set, and otherwise of an operator.
func (c *conn) Default(limited bool) {
	if limited {
		c.account.Store(acl.ApplicationAccount())
		return
	}
	c.account.Store(nil)
}

// logRefusal adds an entry for this client to ACL LOG.
func (c *conn) logRefusal(reason, object, user string) {
	r := acl.Refusal{Reason: reason, Context: "toplevel", Object: object, User: user}
	if c.multi.isOpen() {
		r.Context = "multi"
	}
	c.updateInfo()
	c.srv.aclLog.Add(r, session.ClientLine(c))
}

// checkRules checks a command against the rules of the client's user. It returns the error reply,
// made by format, or "" if the command is permitted. It also returns the user if it is restricted.
func (c *conn) checkRules(cmd *command, args [][]byte, format func(acl.Denial) string) (errText string, restricted *acl.User) {
	acc := c.account.Load()
	if acc == nil {
		return "", nil
	}
	u, isRestricted := acc.User()
	switch {
	case u == nil:
		return msgNoAuth, nil
	case !isRestricted:
		return "", nil
	}
	if d := u.Check(cmd.Command, args); d.Reason != acl.Permitted {
		c.logRefusal(d.Reason.String(), d.Object, acc.Name)
		return format(d), u
	}
	return "", u
}

// checkPermission returns the error reply to a command that the client's user may not run, or "".
func (c *conn) checkPermission(cmd *command, args [][]byte) string {
	text, restricted := c.checkRules(cmd, args, acl.Denial.NoPerm)
	switch {
	case text == msgNoAuth: // the user has been deleted
		c.quit = true
	// SORT's BY and GET read keys that its arguments do not name. In a transaction, EXEC checks
	// this.
	case text == "" && restricted != nil && !c.multi.isOpen():
		return restricted.CheckSort(cmd.Command, args)
	}
	return text
}

// checkPermissionAtExec returns the error reply to a queued command that the user may no longer
// run, or "".
func (c *conn) checkPermissionAtExec(cmd *command, args [][]byte) string {
	text, restricted := c.checkRules(cmd, args, acl.Denial.AtExec)
	if text == "" && restricted != nil {
		return restricted.CheckSort(cmd.Command, args)
	}
	return text
}

// commandRights returns the permissions that a command carries into the log
// (engine.Command.Rights), so that every node can check the command again when it runs.
func (c *conn) commandRights(cmd *spec.Command, args [][]byte) string {
	return c.account.Load().Rights(cmd, args)
}

// Sees reports whether the client may learn that a key exists. Like seesText and seesCommand, it is
// safe for concurrent use.
func (c *conn) Sees(key []byte) bool { return c.account.Load().Sees(key) }

// seesText reports whether the client may see a text that could name a hidden key, such as a
// channel or an argument in the slow log.
func (c *conn) seesText(text []byte) bool { return c.account.Load().SeesText(text) }

func (c *conn) seesCommand(args [][]byte) bool { return c.account.Load().SeesCommand(args) }
