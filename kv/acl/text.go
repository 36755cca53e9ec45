package acl

import (
	"slices"
	"strings"
)

// This file converts a User to text: to the rules that ACL GETUSER and ACL LIST show, and to the form
// in which the store keeps the user. The root selector, u.selectors[0], holds the rules that are
// outside parentheses.

// Flags returns the flags that ACL GETUSER shows.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.On {
		flags[0] = "on"
	}
	if u.NoPass {
		flags = append(flags, "nopass")
	}
	if u.sanitize != "" {
		flags = append(flags, u.sanitize)
	}
	return flags
}

// Permissions is a selector as ACL GETUSER shows it.
type Permissions struct{ Commands, Keys, Channels string }

// Permissions describes all selectors of the user, starting with the root selector.
func (u *User) Permissions() []Permissions {
	list := make([]Permissions, len(u.selectors))
	for i := range u.selectors {
		s := &u.selectors[i]
		list[i] = Permissions{
			Commands: strings.Join(s.commandRules(), " "), Keys: strings.Join(s.keyRules(), " "),
			Channels: strings.Join(s.channelRules(), " "),
		}
	}
	return list
}

// String returns the rules as ACL LIST shows them.
func (u *User) String() string { return strings.Join(u.Rules(), " ") }

// Rules returns the arguments of ACL SETUSER that turn a new user into u. extraHashes are listed as
// additional passwords.
func (u *User) Rules(extraHashes ...string) []string {
	words := u.Flags()
	for _, hash := range append(extraHashes, u.Passwords...) {
		words = append(words, "#"+hash)
	}
	for i := range u.selectors {
		s := &u.selectors[i]
		list := s.keyRules()
		if !s.allChannels {
			list = append(list, "resetchannels")
		}
		list = slices.Concat(list, s.channelRules(), s.commandRules())
		// Every selector except the root selector is one argument in parentheses.
		if i > 0 {
			for at, rule := range list {
				if strings.ContainsAny(rule, `"'\`) {
					list[at] = `"` + strings.NewReplacer(`"`, `\"`, `\`, `\\`).Replace(rule) + `"`
				}
			}
			list = []string{"(" + strings.Join(list, " ") + ")"}
		}
		words = append(words, list...)
	}
	return words
}

func (s *selector) keyRules() []string {
	if s.allKeys {
		return []string{"~*"}
	}
	list := make([]string, len(s.keys))
	for i, p := range s.keys {
		switch {
		case !p.write:
			list[i] = "%R~" + p.pattern
		case !p.read:
			list[i] = "%W~" + p.pattern
		default:
			list[i] = "~" + p.pattern
		}
	}
	return list
}

func (s *selector) channelRules() []string {
	if s.allChannels {
		return []string{"&*"}
	}
	list := make([]string, len(s.channels))
	for i, p := range s.channels {
		list[i] = "&" + p
	}
	return list
}

func (s *selector) commandRules() []string {
	if len(s.commands) > 0 && s.commands[0] == "+@all" {
		return s.commands
	}
	return append([]string{"-@all"}, s.commands...)
}

// Encode returns the form in which the store keeps the user. It has one rule per line, and the
// lines "(" and ")" enclose each selector except the root selector. No rule contains a newline.
func (u *User) Encode() string {
	lines := u.Flags()
	for _, hash := range u.Passwords {
		lines = append(lines, "#"+hash)
	}
	for i := range u.selectors {
		s := &u.selectors[i]
		if i > 0 {
			lines = append(lines, "(")
		}
		lines = slices.Concat(lines, s.keyRules(), s.channelRules(), s.commands)
		if i > 0 {
			lines = append(lines, ")")
		}
	}
	return strings.Join(lines, "\n")
}

// DecodeUser is the inverse of Encode. A rule that this version does not understand grants nothing.
func DecodeUser(text string) *User {
	u := NewUser()
	current := 0 // index of the selector that the lines belong to
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case line == "(":
			u.selectors = append(u.selectors, selector{})
			current = len(u.selectors) - 1
		case line == ")":
			current = 0
		// Command rules are kept without validation, because they may name a command of a later
		// version.
		case strings.HasPrefix(line, "+"), strings.HasPrefix(line, "-"):
			u.selectors[current].commands = append(u.selectors[current].commands, line)
		case current > 0:
			_ = u.selectors[current].applyRule(line)
		default:
			_ = u.applyRule(line)
		}
	}
	u.compile()
	return u
}
