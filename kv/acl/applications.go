package acl

import (
	"slices"

	"pingd/kv/spec"
)

// Applications returns the user of the clients that log in with the application secret. It may work
// with application data and register backends. It may not touch pingd's own state, operate the node
// or control other connections.
func Applications() *User { return applications }

// applications is part of the log format, because ApplicationRights refers to it: changing its
// rules needs a new log format version. It consists of ordinary rules, because the log entries of
// scripts carry them to nodes that run 0.2.
var applications = newApplications()

func newApplications() *User {
	rules := []string{
		"on", "allchannels", "+@all", "-@admin", "-pingd.load", "-pingd.sizes",
		// Client libraries and job queues use these administrative commands, which change nothing.
		"+client|list", "+config|get", "+lastsave", "+module|list", "+role",
		"%R~/pingd/options/*", // the options of registered backends
	}
	for _, pattern := range patternsWithout(spec.StatePrefix) {
		rules = append(rules, "~"+pattern)
	}
	u, err := NewUser().With(rules)
	if err != nil {
		panic(err) // the rules above are invalid
	}
	return u
}

// patternsWithout returns patterns that match every key that does not begin with prefix, because
// ACL has no rule that forbids keys. For the prefix "ab" they are "[^a]*", "a[^b]*", "" and "a".
// The pattern that matches most keys comes first.
func patternsWithout(prefix string) (patterns []string) {
	for i := range len(prefix) {
		patterns = append(patterns, prefix[:i]+"[^"+prefix[i:i+1]+"]*")
	}
	for i := range len(prefix) {
		patterns = append(patterns, prefix[:i])
	}
	return patterns
}

var setUserCommand = spec.Named("acl|setuser")

// isOperator reports whether the user may run ACL SETUSER, and so can give itself every permission.
func (u *User) isOperator() bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allCommands || s.permitsCommand(setUserCommand, nil) })
}
