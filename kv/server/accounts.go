package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// account is a user of ACL as this node knows it. Its connections share it.
type account struct {
	name   string
	rights atomic.Pointer[rights] // nil once the user is deleted
}

// rights are those of a user at one time.
type rights struct {
	*engine.User
	// The two forms of engine.Command.Rights. Both are empty if the user may do everything.
	text      string // the complete rules, for scripts
	reference string // for all other commands
}

// accounts are the users of the store. A client with a password of Passwords.Full, or any client
// if there is none, belongs to no account and may do everything: rules of ACL cannot lock the operator out.
type accounts struct {
	mu      sync.Mutex
	stored  keyspace.Users
	byName  map[string]*account
	changed chan struct{} // closed by the next change
	refresh shared
}

const defaultUser = "default"

// update takes over the users of the store. It returns the accounts that were deleted, and those
// that may have lost channels.
func (a *accounts) update(stored keyspace.Users) (deleted, fewer []*account) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := map[string]*account{}
	for name, text := range stored.Rules {
		acc := a.byName[name]
		if acc == nil {
			acc = &account{name: name}
		} else if a.stored.Rules[name] != text {
			fewer = append(fewer, acc)
		}
		if next[name] = acc; acc.rights.Load() == nil || a.stored.Rules[name] != text {
			r := &rights{User: engine.DecodeUser(text)}
			if !r.All() {
				r.text, r.reference = text, engine.UserRights(name)
			}
			acc.rights.Store(r)
		}
	}
	for name, acc := range a.byName {
		if next[name] == nil {
			acc.rights.Store(nil)
			deleted = append(deleted, acc)
		}
	}
	a.stored, a.byName = stored, next
	if a.changed != nil {
		close(a.changed)
	}
	a.changed = make(chan struct{})
	return deleted, fewer
}

// await waits until this node has a version of the users.
func (a *accounts) await(ctx context.Context, version uint64) {
	for {
		a.mu.Lock()
		now, changed := a.stored.Version, a.changed
		a.mu.Unlock()
		if now >= version {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// get returns an account, nil if there is none. The user default has one only after it was
// changed.
func (a *accounts) get(name string) *account {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byName[name]
}

// text returns the rules of a user as the store has them.
func (a *accounts) text(name string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stored.Rules[name]
}

// names returns the names of all users, sorted.
func (a *accounts) names() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	names := slices.Collect(maps.Keys(a.byName))
	if a.byName[defaultUser] == nil {
		names = append(names, defaultUser)
	}
	slices.Sort(names)
	return names
}

// usersChanged closes the connections of deleted users, and those of users with subscriptions
// that their new rules do not permit, as Redis does.
func (s *Server) usersChanged() {
	deleted, fewer := s.accounts.update(s.cfg.Store.Engine().Users())
	if len(deleted)+len(fewer) == 0 {
		return
	}
	for _, other := range s.clients.All() {
		c, ok := other.(*conn)
		if !ok {
			continue
		}
		acc := c.account.Load()
		switch {
		case acc == nil:
		case slices.Contains(deleted, acc):
			c.End()
		case slices.Contains(fewer, acc) && c.subscribed.Load():
			if r := acc.rights.Load(); r != nil && !s.hub.All(c, r.PermitsChannel) {
				c.End()
			}
		}
	}
}

// usersTimeout is how long to wait for the users as of now. Without a majority those of this node
// count.
const usersTimeout = 3 * time.Second

// refreshUsers waits until this node has every change of the users that was made before. Many wrong
// passwords at once cost no more than one.
func (s *Server) refreshUsers(ctx context.Context) { s.accounts.refresh.do(ctx, s.askForUsers) }

func (s *Server) askForUsers(ctx context.Context) {
	if s.cfg.Store.Status().State == replica.Forming {
		return // no cluster, no users; a node with another secret learns at once that it is wrong
	}
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	var out engine.Replies
	if s.cfg.Store.Do(ctx, []engine.Command{{Proto: resp.RESP2, Args: [][]byte{[]byte("PINGD.USERS")}}}, &out) != nil {
		return
	}
	if version, ok := resp.ParseIntReply(out.At(0)); ok { // leaders of older versions have no users
		s.accounts.await(ctx, uint64(version))
	}
}

// changeUser replaces the rules of a user by those that change returns for them, and waits until
// this node has applied that. Both are empty for a user that does not exist. change may be called
// again, after changes by others.
func (s *Server) changeUser(ctx context.Context, name string, change func(before string) (after string, err error)) error {
	before := s.accounts.text(name)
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
		reply := out.At(0)
		if version, ok := resp.ParseIntReply(reply); ok {
			ctx, cancel := context.WithTimeout(ctx, usersTimeout)
			defer cancel()
			s.accounts.await(ctx, uint64(version))
			return nil
		}
		now, ok := resp.ParseBulkReply(reply)
		if !ok {
			return errors.New(string(reply[1 : len(reply)-2]))
		}
		before = string(now)
	}
}

// Login implements session.Users.
func (c *conn) Login(name string, password []byte) bool {
	accepted := func() bool {
		acc := c.srv.accounts.get(name)
		if acc == nil {
			return false
		}
		if r := acc.rights.Load(); r == nil || !r.Accepts(password) {
			return false
		}
		before := c.account.Swap(acc)
		if acc.rights.Load() == nil { // deleted before usersChanged could see this connection
			c.account.Store(before)
			return false
		}
		return true
	}
	if accepted() {
		return true
	}
	if c.srv.refreshUsers(c.ctx); accepted() { // the user may be new
		return true
	}
	c.srv.aclLog.add(c, "auth", c.last.Name, name)
	return false
}

// Default implements session.Users.
func (c *conn) Default(limited bool) {
	if limited {
		c.account.Store(applications)
		return
	}
	c.account.Store(nil)
}

// permit checks a command against the rules of the client's user. It returns the error reply, which
// text makes, or "", and the rules if they limit the user.
func (c *conn) permit(cmd *command, args [][]byte, text func(engine.Denial) string) (denied string, limits *rights) {
	acc := c.account.Load()
	if acc == nil {
		return "", nil
	}
	r := acc.rights.Load()
	switch {
	case r == nil:
		return msgNoAuth, nil
	case r.text == "":
		return "", nil
	}
	if d := r.Check(cmd.Command, args); d.Reason != engine.Permitted {
		c.srv.aclLog.add(c, d.Reason.String(), d.Object, acc.name)
		return text(d), r
	}
	return "", r
}

// denied returns the error reply to a command that the client's user may not run, or "".
func (c *conn) denied(cmd *command, args [][]byte) string {
	text, limits := c.permit(cmd, args, engine.Denial.NoPerm)
	switch {
	case text == msgNoAuth:
		c.quit = true
	case text == "" && limits != nil && !c.multi.open: // else at EXEC
		return limits.CheckSort(cmd.Command, args)
	}
	return text
}

// deniedAtExec returns the error reply to a queued command that the user may not run any more, or
// "".
func (c *conn) deniedAtExec(cmd *command, args [][]byte) string {
	text, limits := c.permit(cmd, args, engine.Denial.AtExec)
	if text == "" && limits != nil {
		return limits.CheckSort(cmd.Command, args)
	}
	return text
}

// commandRights returns the engine.Command.Rights for a command of the client.
func (c *conn) commandRights(cmd *spec.Command, args [][]byte) string {
	acc := c.account.Load()
	if acc == nil {
		return ""
	}
	r := acc.rights.Load()
	switch {
	case r == nil:
		return noRights
	case engine.NeedsCompleteRules(cmd, args):
		return r.text
	}
	return r.reference
}

// noRights are the rights of a user that may do nothing.
var noRights = engine.NewUser().Encode()

const msgNoAuth = "NOAUTH Authentication required."
