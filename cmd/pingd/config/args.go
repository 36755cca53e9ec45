package config

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// commandLine is the result of checking the arguments before kong parses them. Kong stops at the
// first error, but users want to see all errors.
type commandLine struct {
	validArgs []string // the arguments to pass to kong, with flags in the form --name=value
	help      bool
	command   *kong.Node // the subcommand, nil without one
	config    string     // the last --config
	problems  []Problem
	warnings  []string
	lastFlag  *kong.Flag // the most recent flag; nil if it was invalid
	lastValue string     // the value of lastFlag

	incomplete bool // a required argument of the subcommand is missing

	isRun   bool     // the subcommand is "run"
	program []string // the arguments that "run" or "redis-cli" passes on unparsed
}

// runCommand is the subcommand whose arguments are a program to start.
const runCommand = "run"

// redisCLICommand is the subcommand that takes the arguments of redis-cli.
const redisCLICommand = "redis-cli"

// foreignCommandHints maps subcommands that users know from other programs to a hint about pingd's
// equivalent.
var foreignCommandHints = map[string]string{
	"start":   "run pingd without a command, or systemctl start pingd if it is installed as a service",
	"serve":   "run pingd without a command",
	"server":  "run pingd without a command; pingd servers lists the backends",
	"agent":   "run pingd without a command",
	"stop":    "systemctl stop pingd, or Ctrl-C in the terminal where pingd runs",
	"restart": "systemctl restart pingd, or Ctrl-C and the same command again",
	"logs":    "journalctl -u pingd; pingd logs to standard error",
}

// checkArgs sorts args into flags, subcommand and arguments according to m, and collects the
// errors.
//
// Kong describes the command line as a tree of nodes. The root, which has no Parent, holds the
// settings, and its children are the subcommands. In this file, node is the root until a subcommand
// has been read, and that subcommand afterwards.
func checkArgs(m *model, args []string) commandLine {
	l := commandLine{}
	node := m.Model.Node
	for i := 0; i < len(args); i++ {
		arg := args[i]
		inRedisCLI := node.Name == redisCLICommand && node.Parent != nil
		// To redis-cli, -h followed by a value is the host.
		asksRedisCLIForHelp := arg == "--help" || (arg == "-h" && i+1 == len(args))
		switch {
		case inRedisCLI && !asksRedisCLIForHelp:
			l.program = args[i:]
			return l
		case l.isRun && (arg == "--" || !strings.HasPrefix(arg, "-")): // the user's program begins here
			l.program = args[i:]
			if arg == "--" {
				l.program = args[i+1:]
			}
			return l
		case arg == "-h" || arg == "--help" || (arg == "help" && len(node.Positional) == 0):
			l.help = true
		case slices.Contains(versionFlags, arg) && node.Parent == nil && findCommand(node, "version") != nil:
			node = l.readWord(node, "version")
		case strings.HasPrefix(arg, "-") && arg != "-":
			joined, used := l.readFlag(m, node, arg, args[i+1:])
			i += used
			if joined != "" {
				l.validArgs = append(l.validArgs, joined)
			}
		default:
			if n := l.countStrayWords(node, args[i:]); n > 0 {
				l.problems = append(l.problems, unquotedValueProblem(l.lastFlag, l.lastValue, args[i:i+n]))
				i += n - 1
				continue
			}
			node = l.readWord(node, arg)
		}
	}
	l.reportMissingArgs(node)
	return l
}

// versionFlags are accepted in place of the subcommand "version".
var versionFlags = []string{"--version", "-version", "-v", "-V"}

// countStrayWords returns how many leading arguments of rest were probably meant as part of the
// previous flag's value, which the shell split at a space.
func (l *commandLine) countStrayWords(node *kong.Node, rest []string) (n int) {
	if node.Parent != nil || l.lastFlag == nil || (!l.lastFlag.IsSlice() && !l.lastFlag.IsBool()) {
		return 0
	}
	for _, arg := range rest {
		isCommand := findCommand(node, arg) != nil || foreignCommandHints[arg] != ""
		if strings.HasPrefix(arg, "-") || isCommand || (l.lastFlag.IsBool() && !isBoolWord(arg)) {
			break
		}
		n++
	}
	return n
}

func isBoolWord(s string) bool {
	return slices.Contains([]string{"true", "false", "yes", "no", "on", "off", "1", "0"}, strings.ToLower(s))
}

// unquotedValueProblem describes a flag value that the shell split at a space. words are the parts
// after the first.
func unquotedValueProblem(f *kong.Flag, value string, words []string) Problem {
	flag, rest := "--"+f.Name+"=", strings.Join(words, " ")
	p := Problem{Where: flag + quoteShell(value) + " " + quoteShell(rest), Rule: "is a single value and must be quoted", Hint: flag + quoteShell(value+" "+rest)}
	switch {
	case f.IsBool():
		p = Problem{Where: "--" + f.Name + " " + quoteShell(words[0]), Rule: "needs = before its value", Hint: flag + quoteShell(words[0])}
	case listSep(f.Value) == ",":
		all := strings.FieldsFunc(value+","+rest, func(r rune) bool { return r == ',' || r == ' ' })
		p.Rule, p.Hint = "a list is separated by commas, without spaces", flag+quoteShell(strings.Join(all, ","))
	case !strings.Contains(rest, "="):
		p.Rule, p.Hint = "needs the flag before each value", flag+quoteShell(value)
		for _, w := range words {
			p.Hint += " " + flag + quoteShell(w)
		}
	}
	return p
}

// readFlag reads the flag arg and returns it in the form --name=value, or "" if it is invalid. The
// value may be the first argument of rest; used is the number of arguments consumed from rest.
func (l *commandLine) readFlag(m *model, node *kong.Node, arg string, rest []string) (joined string, used int) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	f := findFlag(node, name)
	if f == nil { // also accept upper case and underscores, as in an environment variable
		f = findFlag(node, strings.ReplaceAll(strings.ToLower(name), "_", "-"))
		if f != nil {
			name = f.Name
		}
	}
	l.lastFlag = nil
	if f == nil || !strings.HasPrefix(arg, "--") {
		if !hasValue && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && findCommand(m.Model.Node, rest[0]) == nil {
			value, used = rest[0], 1 // most likely the value of the unknown flag
		}
		l.problems = append(l.problems, unknownFlagProblem(node, arg, name, value))
		return "", used
	}
	switch {
	case hasValue:
	case f.IsBool():
		l.lastFlag = f
		return "--" + name, 0
	case len(rest) > 0 && !strings.HasPrefix(rest[0], "--"):
		value, used = rest[0], 1
	default:
		value := f.PlaceHolder
		if f.HasDefault {
			value = f.Default
		}
		if example := f.Tag.Get("example"); example != "" {
			value = example
		}
		l.problems = append(l.problems, Problem{Where: "--" + name, Rule: "needs a value", Hint: "--" + name + "=" + value})
		return "", 0
	}
	if name == "config" {
		if l.config != "" && l.config != value {
			l.warnings = append(l.warnings, "--config="+l.config+" is ignored, because a later --config overrides it")
		}
		l.config = value
	}
	l.lastFlag, l.lastValue = f, value
	return "--" + name + "=" + value, used
}

// readWord reads an argument that is not a flag: a subcommand, or an argument of the subcommand. It
// returns the grammar node that applies to the following arguments.
func (l *commandLine) readWord(node *kong.Node, arg string) *kong.Node {
	if node.Parent != nil { // within a subcommand
		n := len(node.Positional)
		acceptsMore := n > 0 && (n > l.countPositional(node) || node.Positional[n-1].IsCumulative())
		if len(l.validArgs) > 0 && acceptsMore {
			l.validArgs = append(l.validArgs, arg)
			return node
		}
		p := Problem{Where: quoteShell(arg), Rule: "unexpected argument of pingd " + node.Name, Hint: "pingd " + node.Name + " --help"}
		if slices.Contains(settingsOf(node), "join") && len(node.Positional) == 0 {
			p.Hint = "pingd " + node.Name + " --join=" + quoteShell(arg) // the word is probably a node's address
		}
		l.problems = append(l.problems, p)
		return node
	}
	if c := findCommand(node, strings.ToLower(arg)); c != nil {
		l.command = c
		if c.Name == runCommand {
			l.isRun = true
			// Leave "run" out of validArgs: it takes the same flags as a bare pingd, so kong must
			// see no subcommand.
			return c
		}
		l.validArgs = append(l.validArgs, c.Name)
		return c
	}
	p := Problem{Where: quoteShell(arg), Rule: "unknown command", Hint: "pingd --help lists the commands"}
	var names []string
	for _, c := range node.Children {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	if hint := foreignCommandHints[strings.ToLower(arg)]; hint != "" {
		p.Hint = hint
	} else if strings.HasSuffix(arg, ".conf") {
		p.Hint = "--config=" + quoteShell(arg)
		if slices.Contains(l.validArgs, "--check") {
			p.Hint = "pingd --check " + p.Hint
		}
	} else if n := closestMatch(arg, names); n != "" {
		p.Hint = "pingd " + n
	} else if slices.Contains(append(Roles(), All), arg) {
		p.Hint = "pingd --role=" + arg
	}
	l.problems = append(l.problems, p)
	return node
}

// countPositional returns the number of positional arguments read so far for the subcommand node.
func (l *commandLine) countPositional(node *kong.Node) int {
	i := slices.Index(l.validArgs, node.Name)
	n := 0
	for _, a := range l.validArgs[i+1:] {
		if !strings.HasPrefix(a, "--") {
			n++
		}
	}
	return n
}

// reportMissingArgs records a problem for each required argument that the subcommand did not get.
func (l *commandLine) reportMissingArgs(node *kong.Node) {
	if node.Parent == nil || l.help {
		return
	}
	for i, p := range node.Positional {
		if p.Required && i >= l.countPositional(node) {
			l.problems = append(l.problems, Problem{Where: "pingd " + node.Name, Rule: "needs " + p.Name, Hint: node.Tag.Get("example")})
			l.incomplete = true
			l.validArgs = append(l.validArgs, p.Name) // a placeholder, so that kong does not report it again
		}
	}
}

// unknownFlagProblem describes an unknown flag and suggests the flag that was probably meant.
func unknownFlagProblem(node *kong.Node, arg, name, value string) Problem {
	p := Problem{Where: quoteShell(arg), Rule: "unknown flag", Hint: "pingd --help lists the flags"}
	var names []string
	for _, f := range flagsAt(node) {
		names = append(names, f.Name)
	}
	if hint := foreignFlagHint(node, name, value); hint != "" {
		p.Hint = hint
		return p
	}
	if n := closestMatch(strings.ToLower(strings.ReplaceAll(name, "_", "-")), names); n != "" {
		p.Hint = "--" + n
		if value != "" {
			p.Hint += "=" + quoteShell(value)
		}
	}
	return p
}

// foreignFlagHint returns pingd's equivalent of a flag that users know from other programs, or "".
func foreignFlagHint(node *kong.Node, name, value string) string {
	if on, ok := strings.CutPrefix(name, "no-"); ok {
		if f := findFlag(node, on); f != nil && f.IsBool() {
			return "--" + on + "=false"
		}
	}
	if value == "" {
		value = "PORT"
	}
	switch listener, ok := strings.CutSuffix(name, "-port"); {
	case name == "port" || name == "p":
		return "--redis-addr=:" + value + " for Redis clients, --proxy-addr=:" + value + " for HTTP clients"
	case name == "secret" || name == "password" || name == "requirepass":
		return "--secret-file=FILE, with the secret in that file, or the variable PINGD_SECRET"
	case ok && findFlag(node, listener+"-addr") != nil:
		return "--" + listener + "-addr=:" + value
	}
	return ""
}

// flagsAt returns the flags that are valid after node: its own flags and its parents' flags.
func flagsAt(node *kong.Node) []*kong.Flag {
	var flags []*kong.Flag
	for n := node; n != nil; n = n.Parent {
		flags = append(flags, n.Flags...)
	}
	return flags
}

func findFlag(node *kong.Node, name string) *kong.Flag {
	for _, f := range flagsAt(node) {
		if f.Name == name {
			return f
		}
	}
	return nil
}

func findCommand(root *kong.Node, name string) *kong.Node {
	for _, c := range root.Children {
		if c.Name == name && !c.Hidden {
			return c
		}
	}
	return nil
}
