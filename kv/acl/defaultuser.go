package acl

import (
	"errors"
	"strings"
)

// Secrets says which secrets a cluster is configured with. They decide what the user default is,
// because clients that log in with a secret appear as that user.
type Secrets uint8

const (
	// NoSecret means that every client is an operator. pingd's own processes connect like any other
	// client, so the user default cannot be restricted.
	NoSecret Secrets = iota
	// OperatorSecret means that clients log in with a secret that permits everything.
	OperatorSecret
	// ApplicationSecret means that applications have a secret of their own. The user default then
	// starts with the rules of Applications.
	ApplicationSecret
)

// initialUser returns the user default as it is before the first ACL SETUSER.
func (s Secrets) initialUser() *User {
	switch s {
	case NoSecret:
		return openUser
	case ApplicationSecret:
		return applications
	}
	return operatorUser
}

var (
	// operatorUser may do everything. The cluster's secret is not among its passwords.
	operatorUser, _ = NewUser().With([]string{"on", "~*", "&*", "+@all"})
	// openUser may do everything, and needs no password.
	openUser, _ = operatorUser.With([]string{"nopass"})
)

// hiddenHash is shown in place of the hash of the cluster's secret.
var hiddenHash = strings.Repeat("0", 64)

// shownUser returns a user as the ACL commands show it, or nil if there is no such user. The user
// default also accepts the cluster's secret, which secretHashes then stands for.
func (a *Accounts) shownUser(name string) (u *User, secretHashes []string) {
	if name == DefaultName {
		u = a.Secrets.initialUser()
		if a.Secrets == NoSecret {
			return u, nil
		}
		secretHashes = []string{hiddenHash}
	}
	if acc := a.Get(name); acc != nil {
		if stored, _ := acc.User(); stored != nil {
			u = stored
		}
	}
	return u, secretHashes
}

// maxEncodedUser limits the encoded rules of one user, which every node keeps in memory.
const maxEncodedUser = 64 << 10

// ErrUnchanged is returned by ApplyRules for valid rules that leave nothing to store.
var ErrUnchanged = errors.New("the user is unchanged")

// ApplyRules applies the rules of ACL SETUSER to a user and returns its new encoded rules, which
// contain only the hashes of passwords. before holds the current encoded rules, and is empty for a
// new user. The text of every error other than ErrUnchanged is a complete error reply.
func (a *Accounts) ApplyRules(name, before string, rules []string) (after string, err error) {
	if strings.ContainsAny(name, separators) {
		return "", errors.New("ERR Usernames can't contain spaces or null characters")
	}
	isDefault := name == DefaultName
	isOpen := isDefault && a.Secrets == NoSecret
	u := NewUser()
	switch {
	case isOpen, isDefault && before == "":
		u = a.Secrets.initialUser()
	case before != "":
		u = DecodeUser(before)
	}
	u, err = u.With(rules)
	switch {
	case err != nil: // the text quotes a rule, which may contain line breaks
		return "", errors.New("ERR " + strings.NewReplacer("\r", " ", "\n", " ").Replace(err.Error()))
	case isOpen && u.On && u.NoPass && u.Unrestricted():
		return "", ErrUnchanged
	case isOpen:
		return "", errors.New("ERR user default cannot be limited while the cluster has no secret: pingd's own processes need it. " +
			"Start all processes with --secret-file, or give clients other users")
	case isDefault && u.NoPass:
		return "", errors.New("ERR user default cannot be nopass: the cluster has a secret, and everybody would get in without it")
	}
	after = u.Encode()
	if len(after) > maxEncodedUser {
		return "", errors.New("ERR the rules of a user can have 64 KB at most")
	}
	return after, nil
}
