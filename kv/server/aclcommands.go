package server

import (
	"context"
	"errors"
	"time"

	"pingd/kv/acl"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
)

// aclCommands returns the handlers for the subcommands of ACL. Users are replicated like data: each
// change goes through the log and increases a version number, and Server.accounts is this node's
// copy of the users.
func aclCommands() handlers {
	// withUsers adapts a command that shows users, which must first be brought up to date.
	withUsers := func(run func(*acl.Accounts, *resp.Writer, [][]byte)) func(*conn, [][]byte) {
		return func(c *conn, args [][]byte) {
			c.srv.refreshUsers(c.ctx)
			run(&c.srv.accounts, &c.Writer, args)
		}
	}
	return handlers{
		"acl|cat":     {run: argsOnly(acl.Cat)},
		"acl|deluser": {run: (*conn).aclDelUser},
		"acl|dryrun":  {run: withUsers((*acl.Accounts).DryRun)},
		"acl|genpass": {run: argsOnly(acl.GenPass)},
		"acl|getuser": {run: withUsers((*acl.Accounts).GetUser)},
		"acl|help":    {run: replyOnly(acl.Help)},
		"acl|list":    {run: withUsers((*acl.Accounts).List)},
		"acl|load":    {run: replyOnly(acl.RefuseFile)},
		"acl|log":     {run: func(c *conn, args [][]byte) { c.srv.aclLog.Command(&c.Writer, args) }},
		"acl|save":    {run: replyOnly(acl.RefuseFile)},
		"acl|setuser": {run: (*conn).aclSetUser},
		"acl|users":   {run: withUsers((*acl.Accounts).Users)},
		"acl|whoami":  {run: onSession((*session.Session).ACLWhoAmI)},
	}
}

// aclSetUser implements ACL SETUSER name [rule ...].
func (c *conn) aclSetUser(args [][]byte) {
	name := string(args[2])
	rules := make([]string, len(args)-3)
	for i, a := range args[3:] {
		rules[i] = string(a)
	}
	err := c.srv.changeUser(c.ctx, name, func(before string) (string, error) {
		return c.srv.accounts.ApplyRules(name, before, rules)
	})
	if errors.Is(err, acl.ErrUnchanged) {
		err = nil
	}
	c.replyOKOrError(err)
}

// aclDelUser implements ACL DELUSER name [name ...].
func (c *conn) aclDelUser(args [][]byte) {
	for _, name := range args[2:] {
		if string(name) == acl.DefaultName {
			c.Fail("ERR The 'default' user cannot be removed")
			return
		}
	}
	c.srv.refreshUsers(c.ctx)
	deleted := int64(0)
	for _, name := range args[2:] {
		err := c.srv.changeUser(c.ctx, string(name), func(before string) (string, error) {
			if before == "" {
				return "", errNoUser
			}
			return "", nil
		})
		switch {
		case err == nil:
			deleted++
		case !errors.Is(err, errNoUser):
			c.replyOKOrError(err)
			return
		}
	}
	c.Int(deleted)
	// A client that has deleted its own user is disconnected after the reply.
	if c.account.Load().Deleted() {
		c.quit = true
	}
}

var errNoUser = errors.New("no such user")

// usersTimeout limits the wait for the latest version of the users. If it expires, for example
// because the cluster has no majority, the node goes on with the users that it has.
const usersTimeout = 3 * time.Second

// refreshUsers waits until this node has applied every change of the users that was made before the
// call. Concurrent calls share one request, so a flood of wrong passwords costs no more than one.
func (s *Server) refreshUsers(ctx context.Context) { s.usersRefresh.do(ctx, s.awaitLatestUsers) }

// awaitLatestUsers asks the store for the current version of the users (PINGD.USERS), and waits
// until this node's copy has reached that version.
func (s *Server) awaitLatestUsers(ctx context.Context) {
	if s.cfg.Store.Status().State == replica.Forming {
		// There are no users before there is a cluster. Not waiting lets a node with the wrong
		// secret learn of its mistake at once.
		return
	}
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	var out engine.Replies
	if s.cfg.Store.Do(ctx, []engine.Command{{Proto: resp.RESP2, Args: [][]byte{[]byte("PINGD.USERS")}}}, &out) != nil {
		return
	}
	if version, ok := resp.ParseIntReply(out.At(0)); ok { // a leader that predates users replies with an error
		s.accounts.Await(ctx, uint64(version))
	}
}

// changeUser replaces the encoded rules of a user by the result of change, and waits until this node
// has applied the replacement. Empty rules stand for a user that does not exist. The replacement is a
// compare-and-swap, so change is called again if another client has changed the user in between.
func (s *Server) changeUser(ctx context.Context, name string, change func(before string) (after string, err error)) error {
	before := s.accounts.StoredRules(name)
	for {
		after, err := change(before)
		if err != nil {
			return err
		}
		var out engine.Replies
		err = s.cfg.Store.Do(ctx, []engine.Command{{Proto: resp.RESP2, Args: [][]byte{
			[]byte("PINGD.USER"), []byte(name), []byte(after), []byte(before),
		}}}, &out)
		if err != nil {
			return err
		}
		// PINGD.USER replies with the new version of the users if it has replaced the rules, and
		// with the current rules if they differ from before.
		reply := out.At(0)
		if version, ok := resp.ParseIntReply(reply); ok {
			ctx, cancel := context.WithTimeout(ctx, usersTimeout)
			defer cancel()
			s.accounts.Await(ctx, uint64(version))
			return nil
		}
		current, ok := resp.ParseBulkReply(reply)
		if !ok { // an error reply
			return errors.New(string(reply[len("-") : len(reply)-len("\r\n")]))
		}
		before = string(current)
	}
}
