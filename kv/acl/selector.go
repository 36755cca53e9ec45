package acl

import (
	"slices"
	"strings"

	"pingd/kv/spec"
)

// selector is a set of permissions. A user may run what one of its selectors permits; the
// first one is that of the rules outside parentheses.
type selector struct {
	allKeys, allChannels bool
	keys                 []keyPattern
	channels             []string

	// commands are the rules for commands in their order, without those that a later one
	// replaces. Nothing is permitted before the first.
	commands []string

	allCommands bool                       // no command needs a look at the others
	permitted   []uint64                   // a bit for each command, by spec.Command.Index
	firstArgs   map[*spec.Command][]string // permitted first arguments of commands that are not
}

// keyPattern is a pattern of keys that may be read, written or both.
type keyPattern struct {
	pattern     string
	read, write bool
}

func (s *selector) clone() selector {
	c := *s
	c.keys, c.channels, c.commands = slices.Clone(s.keys), slices.Clone(s.channels), slices.Clone(s.commands)
	return c
}

// set applies a rule for keys, channels or commands.
func (s *selector) set(rule string) error {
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

// addKeys adds a pattern: ~x, %R~x, %W~x or %RW~x.
func (s *selector) addKeys(rule string) error {
	if s.allKeys {
		return errAfterAllKeys
	}
	p := keyPattern{pattern: rule[1:], read: true, write: true}
	if rule[0] == '%' {
		how, pattern, ok := strings.Cut(rule[1:], "~")
		how = strings.ToUpper(how)
		if !ok || !slices.Contains([]string{"R", "W", "RW", "WR"}, how) {
			return errSyntax
		}
		p = keyPattern{pattern: pattern, read: strings.Contains(how, "R"), write: strings.Contains(how, "W")}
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
// command that has no subcommands.
func (s *selector) addCommands(how byte, name string) error {
	name = strings.ToLower(name)
	if category, ok := strings.CutPrefix(name, "@"); ok {
		if category != "all" && !slices.Contains(spec.Categories, category) {
			return errUnknownName
		}
	} else if at := strings.LastIndexByte(name, '|'); how == '+' && at >= 0 {
		cmd := spec.Named(name[:at])
		switch {
		case cmd == nil:
			return errUnknownName
		case strings.Contains(cmd.Name, "|"):
			return errFirstArg
		case at == len(name)-1:
			return errSyntax
		case len(cmd.Subs) > 0 && spec.Named(name) == nil:
			return errUnknownName
		}
	} else if spec.Named(name) == nil {
		return errUnknownName
	}
	s.commands = slices.DeleteFunc(s.commands, func(earlier string) bool {
		earlier = earlier[1:]
		return name == "@all" || earlier == name || strings.HasPrefix(earlier, name+"|")
	})
	if how == '+' || name != "@all" {
		s.commands = append(s.commands, string(how)+name)
	}
	return nil
}

// compile prepares the checks. It leaves out rules for commands that this program does not
// have: a later version may have made them.
func (u *User) compile() {
	for i := range u.selectors {
		s := &u.selectors[i]
		s.allCommands, s.permitted, s.firstArgs = false, make([]uint64, spec.Len()/64+1), nil
		for _, rule := range s.commands {
			s.compile(rule[0] == '+', rule[1:])
		}
	}
}

func (s *selector) compile(permit bool, name string) {
	if category, ok := strings.CutPrefix(name, "@"); ok {
		s.allCommands = s.allCommands || permit && category == "all"
		for _, c := range spec.All() {
			if category == "all" || c.HasCategory(category) {
				s.permit(c, permit)
			}
		}
		return
	}
	cmd := spec.Named(name)
	if cmd != nil {
		s.permit(cmd, permit)
		return
	}
	if container, arg, ok := strings.Cut(name, "|"); ok && permit {
		if cmd = spec.Named(container); cmd != nil && len(cmd.Subs) == 0 {
			if s.firstArgs == nil {
				s.firstArgs = map[*spec.Command][]string{}
			}
			s.firstArgs[cmd] = append(s.firstArgs[cmd], arg)
		}
	}
}

// permit permits a command with its subcommands, or forbids them.
func (s *selector) permit(c *spec.Command, yes bool) {
	s.allCommands = s.allCommands && yes
	delete(s.firstArgs, c)
	if yes {
		s.permitted[c.Index/64] |= 1 << (c.Index % 64)
	} else {
		s.permitted[c.Index/64] &^= 1 << (c.Index % 64)
	}
	for i := range c.Subs {
		s.permit(&c.Subs[i], yes)
	}
}
