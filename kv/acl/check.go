package acl

import (
	"bytes"
	"slices"
	"strings"

	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// Denial says why a user may not run a command. The zero value means that the command is permitted.
type Denial struct {
	Reason DenialReason
	Object string // the command, key or channel that is not permitted

	position int // of Object among the keys or channels of the call, counted from 1
}

// DenialReason is the kind of a Denial.
type DenialReason uint8

// The reasons, in ascending priority. If selectors refuse a command for different reasons, Redis
// reports the reason with the highest priority.
const (
	Permitted DenialReason = iota
	DeniedCommand
	DeniedKey
	DeniedChannel
)

// String returns the name of the reason in ACL LOG.
func (r DenialReason) String() string { return [...]string{"", "command", "key", "channel"}[r] }

// NoPerm returns the error reply for a client that sent the command.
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

// AtExec returns the error reply for a command that was permitted when MULTI queued it, but is no
// longer permitted at EXEC.
func (d Denial) AtExec() string {
	return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: " + [...]string{
		"", "no permission to execute the command or subcommand", "no permission to touch the specified keys",
		"no permission to access one of the channels used as arguments",
	}[d.Reason]
}

// InScript returns the error that redis.call raises in a script.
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

// Check checks whether the user may run a command, which must have a valid number of words. ONCE
// and PINGD.FULL are wrappers that run another command, which Check also checks.
//
// u.legacy is set for log entries of pingd 0.2, and makes the check behave as in that release.
func (u *User) Check(cmd *spec.Command, args [][]byte) Denial {
	for {
		if d := u.checkSelectors(cmd, args); d.Reason != Permitted {
			return d
		}
		args = cmd.Unwrap(args)
		if args == nil || (u.legacy && !cmd.Is(spec.TakesToken)) { // 0.2 looks inside ONCE only
			return Denial{}
		}
		cmd = spec.Find(args)
		// Release 0.2 does not know the commands that need log format version Level or later.
		unknown := cmd == nil || (u.legacy && cmd.Level >= Level)
		if unknown || !cmd.ArityOK(len(args)) {
			return Denial{} // the inner command fails when it runs
		}
	}
}

// checkSelectors checks a command against each selector. If none permits the command, it returns
// the denial that Redis would report.
func (u *User) checkSelectors(cmd *spec.Command, args [][]byte) Denial {
	worst := Denial{Reason: DeniedCommand, Object: cmd.Name}
	for i := range u.selectors {
		d := u.selectors[i].check(cmd, args, u.legacy)
		if d.Reason == Permitted {
			return d
		}
		if d.Reason > worst.Reason || (d.Reason == worst.Reason && d.position > worst.position) {
			worst = d
		}
	}
	return worst
}

var followCommand = spec.Named("pingd.follow")

// check checks a command with its keys and channels against the selector. If legacy is set, it
// checks as pingd 0.2 did.
func (s *selector) check(cmd *spec.Command, args [][]byte, legacy bool) (d Denial) {
	if !s.allCommands && !cmd.Is(spec.NoAuth) && !s.permitsCommand(cmd, args) {
		return Denial{Reason: DeniedCommand, Object: cmd.Name}
	}
	if !s.allKeys {
		// Keys inside a payload cannot be checked, so the command needs all keys. 0.2 does not apply
		// this rule to PINGD.FOLLOW.
		if cmd.Is(spec.KeysInPayload) && (!legacy || cmd != followCommand) {
			return Denial{Reason: DeniedKey, Object: "*", position: 1}
		}
		n := 0
		checkKey := func(key []byte, f spec.KeyFlags) {
			n++
			if d.Reason == Permitted && !s.permitsKey(key, f) {
				d = Denial{Reason: DeniedKey, Object: string(key), position: n}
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
			return Denial{Reason: DeniedChannel, Object: string(name), position: i + 1}
		}
	}
	return Denial{}
}

// permitsCommand reports whether the selector permits a command, regardless of its keys and
// channels. s.permitted has one bit per command, and s.firstArgs holds rules such as +select|0.
func (s *selector) permitsCommand(cmd *spec.Command, args [][]byte) bool {
	if s.permitted[cmd.Index/64]&(1<<(cmd.Index%64)) != 0 {
		return true
	}
	return len(args) > 1 && slices.ContainsFunc(s.firstArgs[cmd], func(arg string) bool { return strings.EqualFold(arg, string(args[1])) })
}

// permitsKey reports whether the selector permits the use of a key that f describes. For a command
// that neither reveals nor changes the value, such as EXISTS, any matching pattern is enough.
func (s *selector) permitsKey(key []byte, f spec.KeyFlags) bool {
	return slices.ContainsFunc(s.keys, func(p keyPattern) bool {
		return p.covers(f) && glob.Match([]byte(p.pattern), key)
	})
}

// covers reports whether the pattern grants the read or write access that f needs.
func (p *keyPattern) covers(f spec.KeyFlags) bool {
	return (p.read || f&spec.Access == 0) && (p.write || f&(spec.Insert|spec.Delete|spec.Update) == 0)
}

// permitsChannel reports whether the selector permits a channel, or a pattern of PSUBSCRIBE. A
// pattern must be literally equal to one of the selector's patterns.
func (s *selector) permitsChannel(name []byte, pattern bool) bool {
	return slices.ContainsFunc(s.channels, func(p string) bool {
		if pattern {
			return p == string(name)
		}
		return glob.Match([]byte(p), name)
	})
}

// PermitsChannel reports whether the user may stay subscribed to a channel, or to a pattern.
func (u *User) PermitsChannel(name string, pattern bool) bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.allChannels || s.permitsChannel([]byte(name), pattern) })
}

// CheckSort checks the BY and GET patterns of SORT. They lead to keys that are not among the
// arguments, so they need the permission to read all keys. CheckSort returns the error reply, or ""
// if the call is permitted or is not SORT.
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
	// readsAll says that a selector permits both the call and reading every key.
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
			i++
			if strings.Contains(string(args[i]), "*") {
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
