package acl

import (
	"strings"

	"pingd/kv/spec"
)

// Level is the first log format version in which the engine checks the permissions of every command
// that carries rights. In older entries it checks only the commands of scripts, and finds their keys
// with spec.Command.EachKeyFlags.
const Level = 6

// The rights that a command carries in the log are a string in one of four forms:
//
//	""            no restrictions
//	"@"           ApplicationRights, a reference to Applications
//	"=" + name    UserRights, a reference to the rules that a user has when the command runs
//	other text    the complete rules, see User.Encode
//
// The references take only a few bytes. A command that runs a script needs the complete rules,
// because it may be in an entry below Level, where references do not exist. Such entries ignore the
// rights of all other commands, as 0.2 does.
const (
	// ApplicationRights are the rights of a client that logged in with the application secret.
	ApplicationRights = "@"

	userRightsPrefix = "="
)

// UserRights returns the rights that refer to a stored user.
func UserRights(name string) string { return userRightsPrefix + name }

// needsCompleteRules reports whether a call runs a script or function, so that its rights must not
// be a reference.
func needsCompleteRules(cmd *spec.Command, args [][]byte) bool {
	cmd, _ = spec.Innermost(cmd, args)
	return cmd != nil && cmd.Is(spec.RunsScript)
}

// Cache holds decoded users, because decoding takes much longer than most commands. The zero value
// is an empty cache. It is not safe for concurrent use.
type Cache struct {
	users map[cacheKey]*User
}

type cacheKey struct {
	rules  string
	legacy bool
}

// maxCachedUsers limits the size of a Cache. A full cache is emptied.
const maxCachedUsers = 256

// Resolve returns the user that rights stand for in a log entry of the given format version, or nil
// if the client may do everything. stored maps the names of the stored users to their rules.
func (c *Cache) Resolve(rights string, level uint8, stored map[string]string) *User {
	switch {
	case rights == "":
		return nil
	case level < Level:
		return c.decode(rights, true /* legacy */)
	case rights == ApplicationRights:
		return applications
	}
	if name, ok := strings.CutPrefix(rights, userRightsPrefix); ok {
		return c.decode(stored[name], false /* legacy */) // a deleted user has no rules, and so no permissions
	}
	return c.decode(rights, false /* legacy */)
}

// decode is DecodeUser with a cache. If legacy is set, the user checks commands as pingd 0.2 did.
func (c *Cache) decode(rules string, legacy bool) *User {
	key := cacheKey{rules: rules, legacy: legacy}
	u := c.users[key]
	if u == nil {
		if c.users == nil || len(c.users) >= maxCachedUsers {
			c.users = map[cacheKey]*User{}
		}
		u = DecodeUser(rules)
		u.legacy = legacy
		c.users[key] = u
	}
	return u
}
