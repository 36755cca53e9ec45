package acl

import (
	"slices"
	"strings"

	"pingd/kv/spec"
)

// selector is a set of permissions. A user may run a command if any one of its selectors permits
// the command with all its keys and channels. The first selector of a user, the root selector,
// holds the rules that are outside parentheses.
type selector struct {
	allKeys, allChannels bool
	keys                 []keyPattern
	channels             []string

	// commands holds the + and - rules in their order, without the rules that a later rule
	// overrides. Before the first rule, no command is permitted.
	commands []string

	// User.compile derives the following fields from commands.
	allCommands bool                       // every command is permitted
	permitted   []uint64                   // one bit per command, at its spec.Command.Index
	firstArgs   map[*spec.Command][]string // for rules such as +select|0: the permitted first arguments
}

// keyPattern is a glob pattern for keys that may be read, written or both.
type keyPattern struct {
	pattern     string
	read, write bool
}

func (s *selector) clone() selector {
	c := *s
	c.keys = slices.Clone(s.keys)
	c.channels = slices.Clone(s.channels)
	c.commands = slices.Clone(s.commands)
	return c
}

// applyRule applies a rule for keys, channels or commands.
func (s *selector) applyRule(rule string) error {
	switch strings.ToLower(rule) {
	case "":
		return errSyntax
	case "allkeys", "~*":
		s.allKeys, s.keys = true, nil
		return nil
	case "resetkeys":
		s.allKeys, s.keys = false, nil
		return nil
	case "allchannels", "&*":
		s.allChannels, s.channels = true, nil
		return nil
	case "resetchannels":
		s.allChannels, s.channels = false, nil
		return nil
	case "allcommands":
		rule = "+@all"
	case "nocommands":
		rule = "-@all"
	}
	switch rule[0] {
	case '~', '%':
		return s.addKeys(rule)
	case '&':
		return s.addChannels(rule[1:])
	case '+', '-':
		return s.addCommands(rule[0], rule[1:])
	}
	return errSyntax
}

// addKeys adds a key pattern in one of the forms ~x, %R~x, %W~x and %RW~x.
func (s *selector) addKeys(rule string) error {
	if s.allKeys {
		return errAfterAllKeys
	}
	p := keyPattern{pattern: rule[1:], read: true, write: true}
	if rule[0] == '%' {
		access, pattern, ok := strings.Cut(rule[1:], "~")
		access = strings.ToUpper(access)
		if !ok || !slices.Contains([]string{"R", "W", "RW", "WR"}, access) {
			return errSyntax
		}
		p = keyPattern{pattern: pattern, read: strings.Contains(access, "R"), write: strings.Contains(access, "W")}
	}
	if strings.ContainsAny(p.pattern, separators) {
		return errSyntax
	}
	for i := range s.keys {
		if k := &s.keys[i]; k.pattern == p.pattern {
			k.read, k.write = k.read || p.read, k.write || p.write
			return nil
		}
	}
	s.keys = append(s.keys, p)
	return nil
}

func (s *selector) addChannels(pattern string) error {
	switch {
	case s.allChannels:
		return errAfterAllChannels
	case strings.ContainsAny(pattern, separators):
		return errSyntax
	case !slices.Contains(s.channels, pattern):
		s.channels = append(s.channels, pattern)
	}
	return nil
}

// addCommands adds a rule for a category, a command, a subcommand, or the first argument of a
// command that has no subcommands. sign is '+' or '-'.
func (s *selector) addCommands(sign byte, name string) error {
	name = strings.ToLower(name)
	if category, ok := strings.CutPrefix(name, "@"); ok {
		if category != "all" && !slices.Contains(spec.Categories, category) {
			return errUnknownName
		}
	} else if at := strings.LastIndexByte(name, '|'); sign == '+' && at >= 0 {
		// The rule is +command|subcommand or +command|argument.
		cmd := spec.Named(name[:at])
		switch {
		case cmd == nil:
			return errUnknownName
		case strings.Contains(cmd.Name, "|"): // the first argument of a subcommand cannot be restricted
			return errFirstArg
		case at == len(name)-1: // nothing follows the bar
			return errSyntax
		case len(cmd.Subs) > 0 && spec.Named(name) == nil: // no such subcommand
			return errUnknownName
		}
	} else if spec.Named(name) == nil {
		return errUnknownName
	}
	// Drop the earlier rules that this rule overrides.
	s.commands = slices.DeleteFunc(s.commands, func(earlier string) bool {
		earlier = earlier[1:] // without its sign
		return name == "@all" || earlier == name || strings.HasPrefix(earlier, name+"|")
	})
	if sign == '+' || name != "@all" { // -@all is the same as having no rule
		s.commands = append(s.commands, string(sign)+name)
	}
	return nil
}

// compile turns the command rules of all selectors into the form that the checks use. It ignores
// rules for unknown commands, because a later version of pingd may have stored them.
func (u *User) compile() {
	for i := range u.selectors {
		s := &u.selectors[i]
		s.allCommands, s.firstArgs = false, nil
		s.permitted = make([]uint64, spec.Len()/64+1)
		for _, rule := range s.commands {
			s.compileRule(rule[0] == '+', rule[1:])
		}
	}
}

// compileRule compiles one command rule. name is the rule without its sign.
func (s *selector) compileRule(permit bool, name string) {
	if category, ok := strings.CutPrefix(name, "@"); ok {
		s.allCommands = s.allCommands || (permit && category == "all")
		for _, c := range spec.All() {
			if category == "all" || c.HasCategory(category) {
				s.setPermitted(c, permit)
			}
		}
		return
	}
	cmd := spec.Named(name)
	if cmd != nil {
		s.setPermitted(cmd, permit)
		return
	}
	// The name is not a command, so the rule may permit a first argument, as in +select|0.
	if container, arg, ok := strings.Cut(name, "|"); ok && permit {
		if cmd = spec.Named(container); cmd != nil && len(cmd.Subs) == 0 {
			if s.firstArgs == nil {
				s.firstArgs = map[*spec.Command][]string{}
			}
			s.firstArgs[cmd] = append(s.firstArgs[cmd], arg)
		}
	}
}

// setPermitted permits or forbids a command and all its subcommands.
func (s *selector) setPermitted(c *spec.Command, yes bool) {
	s.allCommands = s.allCommands && yes
	delete(s.firstArgs, c)
	if yes {
		s.permitted[c.Index/64] |= 1 << (c.Index % 64)
	} else {
		s.permitted[c.Index/64] &^= 1 << (c.Index % 64)
	}
	for i := range c.Subs {
		s.setPermitted(&c.Subs[i], yes)
	}
}
