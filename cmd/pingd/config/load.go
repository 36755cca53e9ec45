package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/alecthomas/kong"

	"pingd/cmd/pingd/config/conftext"
	"pingd/proxy/tlscert"
)

// Sources provides everything that Load reads besides the command line.
type Sources struct {
	Environ  []string // "KEY=value" lines, as returned by os.Environ
	ReadFile func(name string) ([]byte, error)
	Stat     func(name string) (fs.FileInfo, error)
	HostName func() (string, error)
}

// Loaded is the result of Load.
type Loaded struct {
	Options  Options
	Command  any       // pointer to the subcommand's parsed struct; nil means start the roles
	Problems []Problem // all errors; nothing may be started unless this is empty
	Warnings []string  // probable mistakes that do not prevent a start
	Help     string    // the text for --help; if set, the other fields are empty
}

// Load reads the settings from args (without the program name) and src, validates them, and returns
// all problems at once.
//
// commands is nil or points to a struct whose fields are the subcommands. Besides kong's tags, a
// field may have the tag "uses", which lists the settings that the subcommand reads, and the tag
// "example", which is shown when an argument is missing.
func Load(args []string, src Sources, commands any) Loaded {
	// The grammar is the struct that kong fills in. The model wraps kong's parser, and collects all
	// problems and the source of each setting. checkArgs removes the invalid arguments beforehand,
	// because kong would stop at the first.
	gram := newGrammar(commands)
	m := newModel(gram)
	cmdLine := checkArgs(m, args)
	if cmdLine.help {
		return Loaded{Help: helpText(m, cmdLine.command)}
	}
	env, secrets, warnings := m.readEnvironment(src.Environ)
	if cmdLine.config == "" {
		cmdLine.config = env["config"]
	}
	m.problems = cmdLine.problems
	file := m.readConfigFile(cmdLine.config, src.ReadFile)
	if err := m.parse(cmdLine.validArgs, env, file); err != nil {
		m.problems = append(m.problems, Problem{Rule: err.Error(), Hint: "pingd --help"})
	}
	m.normalizeCase()
	o := &gram.Options
	o.Given = m.given
	out := Loaded{Warnings: append(cmdLine.warnings, warnings...)}
	if strings.HasPrefix(o.Data, "~/") {
		out.Warnings = append(out.Warnings, "--data="+o.Data+" refers to a directory named ~, because the shell expands ~ only at the start of a word; write --data=$HOME"+o.Data[1:])
	}
	o.Run, o.Program = cmdLine.isRun, cmdLine.program
	if _, given := o.Given["role"]; o.Run && !given && len(o.Join) > 0 {
		o.Role = nil // the cluster being joined already runs the other roles
	}
	if cmdLine.command != nil && !cmdLine.isRun {
		o.Command, out.Command = cmdLine.command.Name, cmdLine.command.Target.Addr().Interface()
	}
	if o.Name == "" && src.HostName != nil {
		o.Name, _ = src.HostName() // if this fails, Validate asks for --name
	}
	// A default must not exceed a limit that the user has lowered.
	if _, ok := o.Given["check-timeout"]; !ok {
		o.CheckTimeout = min(o.CheckTimeout, o.CheckInterval)
	}
	if _, ok := o.Given["proxy-grace"]; !ok {
		o.ProxyGrace = min(o.ProxyGrace, o.ShutdownTimeout)
	}
	if _, ok := o.Given["check-fast-interval"]; !ok {
		o.CheckFastInterval = min(o.CheckFastInterval, o.CheckInterval)
	}
	for i := range secretSettings {
		s := &secretSettings[i]
		m.readSecret(o, s, secrets[s.flag], src, &out)
	}
	out.Warnings = append(out.Warnings, o.secretWarnings()...)
	out.Problems = append(m.problems, Validate(*o)...)
	if c, ok := out.Command.(Checker); ok && !cmdLine.incomplete {
		out.Problems = append(out.Problems, c.Problems(*o)...)
	}
	out.Options = *o
	return out
}

// readConfigFile reads the configuration file and returns each key's values in the order of the
// file.
func (m *model) readConfigFile(name string, read func(string) ([]byte, error)) map[string][]string {
	if name == "" {
		return nil
	}
	text, err := read(name)
	if err != nil {
		m.problems = append(m.problems, unreadableFileProblem("config", name, err))
		return nil
	}
	plain, err := tlscert.DecodeText(text)
	if err != nil {
		m.problems = append(m.problems, unreadableFileProblem("config", name, err))
		return nil
	}
	settings, problems := ParseFile(name, plain)
	if kind := conftext.KindOf(plain); kind != "" {
		m.problems = append(m.problems, Problem{
			Where: "--config=" + quoteShell(name), Rule: "is a configuration file for " + string(kind),
			Hint: "pingd import " + quoteShell(name) + " > pingd.conf converts it",
		})
		return nil
	}
	m.problems = append(m.problems, problems...)
	values := map[string][]string{}
	for _, s := range settings {
		at := Source{Kind: FromFile, Name: name, Line: s.Line}
		f, ok := m.setting(s.Key)
		if !ok || s.Key == "config" || s.Key == "check" {
			m.problems = append(m.problems, unknownKeyProblem(m, at, s))
			continue
		}
		if prev := values[s.Key]; len(prev) > 0 && !f.IsSlice() {
			m.problems = append(m.problems, Problem{Where: at.format(s.Key, s.Value), Rule: "is set twice in this file", Hint: "keep one of the two lines"})
			continue
		}
		values[s.Key] = append(values[s.Key], s.Value)
		if _, ok := m.given[s.Key]; !ok {
			m.given[s.Key] = at
		}
	}
	return values
}

func unknownKeyProblem(m *model, at Source, s Setting) Problem {
	p := Problem{Where: at.format(s.Key, s.Value), Rule: "unknown setting", Hint: "pingd --help lists the settings"}
	if n := closestMatch(s.Key, m.names()); n != "" {
		p.Hint = n + " = " + quoteForFile(s.Value)
	}
	if s.Key == "config" || s.Key == "check" {
		p.Rule, p.Hint = "cannot be set in a file", "pingd --"+s.Key
	}
	return p
}

// parse runs kong, which stores the values in the grammar. Flags in args override env, and env
// overrides file.
func (m *model) parse(args []string, env map[string]string, file map[string][]string) error {
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "--"); ok {
			name, _, _ = strings.Cut(name, "=")
			m.given[name] = Source{Kind: FromFlag}
		}
	}
	resolve := func(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
		if v, ok := env[f.Name]; ok {
			if listSep(f.Value) == "\n" { // a variable separates the values of every list by commas
				v = strings.ReplaceAll(v, ",", "\n")
			}
			return v, nil
		}
		if v, ok := file[f.Name]; ok {
			return strings.Join(v, listSep(f.Value)), nil
		}
		return nil, nil
	}
	if err := kong.Resolvers(kong.ResolverFunc(resolve)).Apply(m.Kong); err != nil {
		return fmt.Errorf("settings of environment and file: %w", err)
	}
	_, err := m.Parse(args)
	return err
}

// readSecret loads one secret into o from its file, from its environment variable (whose value is
// fromEnv) or from a systemd credential. A file named by a flag overrides the variable, and the
// variable overrides a file named in the configuration file.
func (m *model) readSecret(o *Options, s *secretSetting, fromEnv string, src Sources, out *Loaded) {
	at := m.given[s.flag]
	file, secret := s.file(o), s.secret(o)
	// A credential is used only without the variable, and replaces a file that is named only in the
	// configuration file.
	if fromEnv == "" && (*file == "" || at.Kind == FromFile) {
		if passed := s.credentialFile(o, src); passed != "" {
			*file, at = passed, Source{}
		}
	}
	switch {
	case *file == "" && fromEnv == "":
		return
	case *file == "", fromEnv != "" && at.Kind == FromFile: // the variable applies
		*file, *secret = "", NewSecret(fromEnv)
		if !secret.IsSet() {
			m.problems = append(m.problems, Problem{Where: s.variable(), Rule: "contains only white space", Hint: "unset " + s.variable()})
		}
		return
	case fromEnv != "" && at.Kind == FromEnv: // both the secret and its file are set by variables
		m.problems = append(m.problems, Problem{Where: s.variable(), Rule: "conflicts with " + at.Name, Hint: "unset " + s.variable()})
		return
	}
	text, err := src.ReadFile(*file)
	if err != nil {
		m.problems = append(m.problems, unreadableFileProblem(s.flag, *file, err))
		return
	}
	where := at.format(s.flag, *file)
	*secret, err = parseSecret(text)
	switch {
	case err != nil:
		m.problems = append(m.problems, Problem{Where: where, Rule: err.Error(), Hint: "--" + s.flag + "=pingd.secret, created with " + createSecretCommand("pingd.secret")})
	case !secret.IsSet():
		m.problems = append(m.problems, Problem{Where: where, Rule: "the file is empty", Hint: createSecretCommand(*file)})
	}
	if info, err := src.Stat(*file); err == nil && info.Mode().Perm()&0o004 != 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("secret file %s is readable by all users of this machine; chmod o-r %[1]s", *file))
	}
}

// createSecretCommand returns a shell command that writes a new secret to file.
func createSecretCommand(file string) string {
	return "(umask 077; " + printSecretCommand + " > " + quoteShell(file) + ")"
}

func unreadableFileProblem(flag, name string, err error) Problem {
	p := Problem{Where: "--" + flag + "=" + quoteShell(name), Rule: err.Error(), Hint: "ls -l " + quoteShell(name)}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		p.Rule = "there is no such file"
		if strings.HasSuffix(flag, "secret-file") {
			p.Hint = createSecretCommand(name)
		}
	case errors.Is(err, fs.ErrPermission):
		p.Rule = "permission denied"
	}
	return p
}
