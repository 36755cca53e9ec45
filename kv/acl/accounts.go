package acl

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"pingd/kv/spec"
)

// DefaultName is the name of the user that a client logs in as unless it names another.
const DefaultName = "default"

// Account is a user as one node knows it. All connections of the user share the account, so they
// see a change of its rules at once. A nil *Account stands for an operator, who may do everything.
// An Account is safe for concurrent use.
type Account struct {
	Name  string
	rules atomic.Pointer[accountRules] // nil once the user is deleted
}

// accountRules are the rules of an account at one time.
type accountRules struct {
	user *User
	// A command carries its client's rules into the log in one of two forms. Both are empty if the
	// user may do everything.
	complete  string // the encoded rules themselves, for commands that run a script
	reference string // a short string that names the user, for all other commands
}

// ApplicationAccount returns the account of the clients that logged in with the application secret.
// They appear as the user default, but ACL SETUSER does not change their permissions.
func ApplicationAccount() *Account { return applicationAccount }

var applicationAccount = func() *Account {
	a := &Account{Name: DefaultName}
	a.rules.Store(&accountRules{user: applications, complete: applications.Encode(), reference: ApplicationRights})
	return a
}()

// User returns the current rules of the account and whether they restrict it at all. The user is nil
// if it has been deleted. The account must not be nil.
func (a *Account) User() (u *User, restricted bool) {
	r := a.rules.Load()
	if r == nil {
		return nil, true
	}
	return r.user, r.complete != ""
}

// Deleted reports whether the user of the account has been deleted.
func (a *Account) Deleted() bool { return a != nil && a.rules.Load() == nil }

// Rights returns the rights that a command of the account carries into the log.
func (a *Account) Rights(cmd *spec.Command, args [][]byte) string {
	if a == nil {
		return ""
	}
	r := a.rules.Load()
	switch {
	case r == nil:
		return noRights
	case needsCompleteRules(cmd, args):
		return r.complete
	}
	return r.reference
}

// noRights are the rights of a user that may do nothing.
var noRights = NewUser().Encode()

// Accounts mirrors the stored users on one node. Call Update before any other method. It is safe for
// concurrent use.
type Accounts struct {
	// Secrets says which secrets the cluster has. It must not change after the first use.
	Secrets Secrets

	mu      sync.Mutex
	version uint64            // of the stored users
	stored  map[string]string // encoded rules by user name
	byName  map[string]*Account
	changed chan struct{} // closed by the next Update
}

// Update installs a version of the stored users. stored maps names to encoded rules and must not
// change afterwards. Update returns the accounts that were deleted and the accounts whose rules changed.
func (a *Accounts) Update(version uint64, stored map[string]string) (deleted, modified []*Account) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := map[string]*Account{}
	for name, text := range stored {
		acc := a.byName[name]
		switch {
		case acc == nil:
			acc = &Account{Name: name}
			acc.setRules(text)
		case a.stored[name] != text:
			acc.setRules(text)
			modified = append(modified, acc)
		}
		next[name] = acc
	}
	for name, acc := range a.byName {
		if next[name] == nil {
			acc.rules.Store(nil)
			deleted = append(deleted, acc)
		}
	}
	a.version, a.stored = version, stored
	a.byName = next
	if a.changed != nil {
		close(a.changed)
	}
	a.changed = make(chan struct{})
	return deleted, modified
}

func (a *Account) setRules(encoded string) {
	r := &accountRules{user: DecodeUser(encoded)}
	if !r.user.Unrestricted() {
		r.complete, r.reference = encoded, UserRights(a.Name)
	}
	a.rules.Store(r)
}

// Await waits until Update has installed the given version or a later one, or until ctx is done.
func (a *Accounts) Await(ctx context.Context, version uint64) {
	for {
		a.mu.Lock()
		current, changed := a.version, a.changed
		a.mu.Unlock()
		if current >= version {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Get returns the account with a name, or nil. The user default has an account only after ACL SETUSER
// has changed it.
func (a *Accounts) Get(name string) *Account {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byName[name]
}

// Authenticate returns the account with a name if it may log in with the password, and nil otherwise.
func (a *Accounts) Authenticate(name string, password []byte) *Account {
	acc := a.Get(name)
	if acc == nil {
		return nil
	}
	if u, _ := acc.User(); u == nil || !u.Accepts(password) {
		return nil
	}
	return acc
}

// StoredRules returns the encoded rules of a user, or "" if there is no such user.
func (a *Accounts) StoredRules(name string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stored[name]
}

// Names returns the sorted names of all users, including default.
func (a *Accounts) Names() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	names := slices.Collect(maps.Keys(a.byName))
	if a.byName[DefaultName] == nil {
		names = append(names, DefaultName)
	}
	slices.Sort(names)
	return names
}
