package acl

import (
	"bytes"
	"slices"
	"strings"

	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// Denial is why a user may not run a command; the zero value is that it may.
type Denial struct {
	Reason DenialReason
	Object string // the command, key or channel

	at int // which of the keys or channels
}

// DenialReason is the kind of a Denial.
type DenialReason uint8

// The reasons, in the order in which Redis prefers one.
const (
	Permitted DenialReason = iota
	DeniedCommand
	DeniedKey
	DeniedChannel
)

// String returns the word in ACL LOG.
func (r DenialReason) String() string { return [...]string{"", "command", "key", "channel"}[r] }

// NoPerm returns the error reply to the command.
func (d Denial) NoPerm() string {
	switch d.Reason {
	case DeniedKey:
		return "NOPERM this user has no permissions to access one of the keys used as arguments"
	case DeniedChannel:
		return "NOPERM this user has no permissions to access one of the channels used as arguments"
	}
	return "NOPERM this user has no permissions to run the '" + d.Object + "' command"
}

// DryRun returns the reply of ACL DRYRUN.
func (d Denial) DryRun() string {
	if d.Reason == DeniedCommand {
		return "This user has no permissions to run the '" + d.Object + "' command"
	}
	return "This user has no permissions to access the '" + d.Object + "' " + d.Reason.String()
}

// AtExec returns the error reply to a command that was permitted when MULTI queued it.
func (d Denial) AtExec() string {
	return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: " + [...]string{
		"", "no permission to execute the command or subcommand", "no permission to touch the specified keys",
		"no permission to access one of the channels used as arguments",
	}[d.Reason]
}

// InScript returns the error of redis.call.
func (d Denial) InScript() string {
	return "ERR The user executing the script " + [...]string{
		"", "can't run this command or subcommand",
		"can't access at least one of the keys mentioned in the command arguments",
		"can't publish to the channel mentioned in the command",
	}[d.Reason]
}

// Unrestricted reports whether the user may do everything.
func (u *User) Unrestricted() bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allCommands && s.allKeys && s.allChannels })
}

// Check returns why the user may not run a command, whose number of words is right. ONCE and
// PINGD.FULL need the permissions of the command that they run too.
func (u *User) Check(cmd *spec.Command, args [][]byte) Denial {
	for {
		if d := u.checkSelectors(cmd, args); d.Reason != Permitted || u.legacy && !cmd.Is(spec.TakesToken) {
			return d
		}
		args = cmd.Unwrap(args)
		if args == nil {
			return Denial{}
		}
		if cmd = spec.Find(args); cmd == nil || !cmd.ArityOK(len(args)) || u.legacy && cmd.Level >= Level {
			return Denial{}
		}
	}
}

// checkSelectors returns the denial that Redis reports if no selector permits a command.
func (u *User) checkSelectors(cmd *spec.Command, args [][]byte) Denial {
	worst := Denial{Reason: DeniedCommand, Object: cmd.Name}
	for i := range u.selectors {
		d := u.selectors[i].check(cmd, args, u.legacy)
		if d.Reason == Permitted {
			return d
		}
		if d.Reason > worst.Reason || d.Reason == worst.Reason && d.at > worst.at {
			worst = d
		}
	}
	return worst
}

var followCommand = spec.Named("pingd.follow")

// check returns why the selector does not permit a command. For legacy see User.
func (s *selector) check(cmd *spec.Command, args [][]byte, legacy bool) (d Denial) {
	if !s.allCommands && !cmd.Is(spec.NoAuth) && !s.permits(cmd, args) {
		return Denial{Reason: DeniedCommand, Object: cmd.Name}
	}
	if !s.allKeys {
		if cmd.Is(spec.KeysInPayload) && (!legacy || cmd != followCommand) { // its keys are in the payload
			return Denial{DeniedKey, "*", 1}
		}
		n := 0
		checkKey := func(key []byte, f spec.KeyFlags) {
			if n++; d.Reason == Permitted && !s.permitsKey(key, f) {
				d = Denial{DeniedKey, string(key), n}
			}
		}
		if legacy {
			cmd.EachKeyFlags(args, checkKey)
		} else {
			cmd.EachUsedKey(args, checkKey)
		}
	}
	if d.Reason != Permitted || s.allChannels {
		return d
	}
	names, pattern := cmd.ChannelsOf(args), cmd.Channels == spec.ChannelPatterns
	for i, name := range names {
		if !s.permitsChannel(name, pattern) {
			return Denial{DeniedChannel, string(name), i + 1}
		}
	}
	return Denial{}
}

func (s *selector) permits(cmd *spec.Command, args [][]byte) bool {
	if s.permitted[cmd.Index/64]&(1<<(cmd.Index%64)) != 0 {
		return true
	}
	return len(args) > 1 && slices.ContainsFunc(s.firstArgs[cmd], func(arg string) bool { return strings.EqualFold(arg, string(args[1])) })
}

// permitsKey reports whether a command may do with a key what its flags say. A command that
// shows nothing of the value, such as EXISTS, needs any pattern that matches.
func (s *selector) permitsKey(key []byte, f spec.KeyFlags) bool {
	return slices.ContainsFunc(s.keys, func(p keyPattern) bool {
		return p.covers(f) && glob.Match([]byte(p.pattern), key)
	})
}

func (p *keyPattern) covers(f spec.KeyFlags) bool {
	return (p.read || f&spec.Access == 0) && (p.write || f&(spec.Insert|spec.Delete|spec.Update) == 0)
}

// permitsChannel takes the pattern of PSUBSCRIBE only if it is one of the user's.
func (s *selector) permitsChannel(name []byte, pattern bool) bool {
	return slices.ContainsFunc(s.channels, func(p string) bool {
		return pattern && p == string(name) || !pattern && glob.Match([]byte(p), name)
	})
}

// PermitsChannel reports whether the user may stay subscribed to a channel, or to a pattern.
func (u *User) PermitsChannel(name string, pattern bool) bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allChannels || s.permitsChannel([]byte(name), pattern) })
}

// CheckSort returns the error reply to SORT with patterns that lead to other keys than those
// in the command, which needs the permission to read all keys; "" if there is none.
func (u *User) CheckSort(cmd *spec.Command, args [][]byte) string {
	if !u.legacy {
		cmd, args = spec.Innermost(cmd, args)
	} else if cmd.Is(spec.TakesToken) {
		args = cmd.Unwrap(args)
		cmd = spec.Find(args)
	}
	if cmd == nil || len(args) < 2 || !cmd.Is(spec.KeysFromPatterns) {
		return ""
	}
	readsAll := slices.ContainsFunc(u.selectors, func(s selector) bool {
		return s.check(cmd, args, u.legacy).Reason == Permitted && (s.allKeys ||
			slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.read && p.pattern == "*" }))
	})
	for i := 2; i+1 < len(args) && !readsAll; i++ {
		switch {
		case isOption(args[i], "LIMIT"):
			i += 2
		case isOption(args[i], "STORE"):
			i++
		case isOption(args[i], "GET"):
			return "ERR GET option of SORT denied due to insufficient ACL permissions."
		case isOption(args[i], "BY"):
			if i++; strings.Contains(string(args[i]), "*") {
				return "ERR BY option of SORT denied due to insufficient ACL permissions."
			}
		}
	}
	return ""
}

// isOption reports whether an argument is the given option, ignoring ASCII case only, as SORT does.
func isOption(arg []byte, option string) bool {
	return len(arg) == len(option) && bytes.EqualFold(arg, []byte(option))
}
