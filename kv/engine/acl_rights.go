package engine

import (
	"strings"

	"pingd/kv/spec"
)

// accessLevel is the log format version from which on the engine checks the permissions of every
// command that has Command.Rights, and libraries of functions have an owner. Older entries check
// only the commands of scripts, and find their keys with spec.Command.EachKeyFlags.
const accessLevel = 6

// Command.Rights has one of three forms. The two references take a few bytes in the log. A command
// that runs a script needs the complete rules, because it may be in an entry below accessLevel.
// Such entries ignore the rights of all other commands, in 0.2 as well.
//
//	"@"           ApplicationRights, a reference to Applications
//	"=" + name    UserRights, a reference to the rules that a user has when the command runs
//	other text    the complete rules, see User.Encode
const (
	// ApplicationRights is the Command.Rights of a client with the password of applications.
	ApplicationRights = "@"

	userRightsPrefix = "="
)

// UserRights returns the Command.Rights that refer to a user of ACL.
func UserRights(name string) string { return userRightsPrefix + name }

// NeedsCompleteRules reports whether a call runs a script or function, so that its Command.Rights
// must not be a reference.
func NeedsCompleteRules(cmd *spec.Command, args [][]byte) bool {
	cmd, _ = spec.Innermost(cmd, args)
	return cmd != nil && cmd.Is(spec.RunsScript)
}

// accessLevelWanted returns accessLevel if the entry of a restricted client's command should have
// it, and 0 otherwise. The client's node has checked the command already, and that check cannot
// be misled about keys at fixed positions. So ordinary writes do not end the possibility of going
// back to 0.2.
func accessLevelWanted(c *Command) uint8 {
	if c.Rights == "" {
		return 0
	}
	cmd, _ := spec.Innermost(c.Resolve(), c.Args)
	if cmd == nil {
		return 0
	}
	mayOutliveRules := cmd.Is(spec.Blocking) && c.Rights != ApplicationRights
	if cmd.Is(spec.MovableKeys|spec.ListsKeys) || cmd.Group == spec.GroupScripting || mayOutliveRules {
		return accessLevel
	}
	return 0
}

// user returns the user whose command runs, or nil if the client may do everything.
func (c *Call) user() *User {
	rules := c.rights
	switch {
	case rules == "":
		return nil
	case c.Level < accessLevel:
		return c.access.decodeUser(rules, true)
	case rules == ApplicationRights:
		return applications
	}
	if name, ok := strings.CutPrefix(rules, userRightsPrefix); ok {
		rules = c.Store.Users.Rules[name] // a deleted user has no rules, and so no permissions
	}
	return c.access.decodeUser(rules, false)
}

// userCache holds decoded users, because decoding takes much longer than most commands.
type userCache struct {
	users map[userCacheKey]*User
}

type userCacheKey struct {
	rules  string
	legacy bool
}

// maxCachedUsers limits a userCache. A full cache is emptied.
const maxCachedUsers = 256

// decodeUser is DecodeUser with a cache. See User.legacy.
func (c *userCache) decodeUser(rules string, legacy bool) *User {
	key := userCacheKey{rules, legacy}
	u := c.users[key]
	if u == nil {
		if c.users == nil || len(c.users) >= maxCachedUsers {
			c.users = map[userCacheKey]*User{}
		}
		u = DecodeUser(rules)
		u.legacy = legacy
		c.users[key] = u
	}
	return u
}
