package acl

import (
	"slices"

	"pingd/kv/spec"
)

// Applications returns the user of clients with the password of applications. It may do what an
// application does with its own data and may register servers. It may neither touch pingd's state
// nor operate the server or other connections.
func Applications() *User { return applications }

// applications is part of the log format, because ApplicationRights refers to it: a change of its
// rules needs a new format version. They are ordinary rules, because scripts carry them to nodes
// of 0.2.
var applications = newApplications()

func newApplications() *User {
	rules := []string{
		"on", "allchannels", "+@all", "-@admin", "-pingd.load", "-pingd.sizes",
		// Libraries and queues use these, and they change nothing.
		"+client|list", "+config|get", "+lastsave", "+module|list", "+role",
		"%R~/pingd/options/*", // the options of registered servers
	}
	for _, pattern := range patternsWithout(spec.StatePrefix) {
		rules = append(rules, "~"+pattern)
	}
	u, err := NewUser().With(rules)
	if err != nil {
		panic(err) // a mistake in the rules above, which any test finds
	}
	return u
}

// patternsWithout returns patterns that match every key that does not begin with prefix, because
// ACL has no rule that forbids keys. The pattern that matches most keys comes first.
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
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allCommands || s.permits(setUserCommand, nil) })
}
