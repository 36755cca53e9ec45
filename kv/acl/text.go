package acl

import "strings"

// Flags returns the flags in ACL GETUSER.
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

// Permissions are the texts of a selector in ACL GETUSER.
type Permissions struct{ Commands, Keys, Channels string }

// Permissions returns the texts of all selectors, first that of the rules outside parentheses.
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

// Rules returns the rules that ACL SETUSER makes a user without any into this one by. The hashes of
// secrets are further passwords.
func (u *User) Rules(secrets ...string) []string {
	words := u.Flags()
	for _, hash := range append(secrets, u.Passwords...) {
		words = append(words, "#"+hash)
	}
	for i := range u.selectors {
		s := &u.selectors[i]
		list := s.keyRules()
		if !s.allChannels {
			list = append(list, "resetchannels")
		}
		list = append(append(list, s.channelRules()...), s.commandRules()...)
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

// Encode returns the form in which the store keeps the user: one rule a line, with the lines
// "(" and ")" around those of a selector. No rule contains a newline.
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
		lines = append(append(append(lines, s.keyRules()...), s.channelRules()...), s.commands...)
		if i > 0 {
			lines = append(lines, ")")
		}
	}
	return strings.Join(lines, "\n")
}

// DecodeUser is the inverse of Encode. What this program does not know in it permits nothing.
func DecodeUser(text string) *User {
	u := NewUser()
	at := 0
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case line == "(":
			u.selectors = append(u.selectors, selector{})
			at = len(u.selectors) - 1
		case line == ")":
			at = 0
		case strings.HasPrefix(line, "+"), strings.HasPrefix(line, "-"): // a name may be that of a later version
			u.selectors[at].commands = append(u.selectors[at].commands, line)
		case at > 0:
			_ = u.selectors[at].set(line)
		default:
			_ = u.set(line)
		}
	}
	u.compile()
	return u
}
