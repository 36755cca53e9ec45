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

// Sources is everything that Load reads besides the command line.
type Sources struct {
	Environ  []string // "KEY=value" lines, as of os.Environ
	ReadFile func(name string) ([]byte, error)
	Stat     func(name string) (fs.FileInfo, error)
	HostName func() (string, error)
}

// Loaded is the result of Load.
type Loaded struct {
	Options  Options
	Command  any       // pointer to the struct of the subcommand, filled; nil to start the roles
	Problems []Problem // every mistake; if there is one, nothing may be started
	Warnings []string  // likely mistakes that do no harm
	Help     string    // the text for --help; the other fields are empty then
}

// Load reads the settings of one process from args (without the program's name)
// and src, and validates them. It returns everything that is wrong at once. commands
// points to a struct whose fields are the subcommands, with the tags of kong and these:
// uses names the settings that a subcommand reads, example is shown when an argument is
// missing. It may be nil.
func Load(args []string, src Sources, commands any) Loaded {
	g := newGrammar(commands)
	m := newModel(g)
	l := checkArgs(m, args)
	if l.help {
		return Loaded{Help: helpText(m, l.command)}
	}
	env, secrets, warnings := m.environment(src.Environ)
	if l.config == "" {
		l.config = env["config"]
	}
	m.problems = l.problems
	file := m.file(l.config, src.ReadFile)
	if err := m.parse(l.clean, env, file); err != nil {
		m.problems = append(m.problems, Problem{Rule: err.Error(), Hint: "pingd --help"})
	}
	m.anyCase()
	o := &g.Options
	o.Given = m.given
	out := Loaded{Warnings: append(l.warnings, warnings...)}
	if strings.HasPrefix(o.Data, "~/") {
		out.Warnings = append(out.Warnings, "--data="+o.Data+" is a directory named ~ here: a shell replaces it only where a word begins; write --data=$HOME"+o.Data[1:])
	}
	o.Run, o.Program = l.run, l.program
	if _, given := o.Given["role"]; o.Run && !given && len(o.Join) > 0 {
		o.Role = nil // the cluster has them
	}
	if l.command != nil && !l.run {
		o.Command, out.Command = l.command.Name, l.command.Target.Addr().Interface()
	}
	if o.Name == "" && src.HostName != nil {
		o.Name, _ = src.HostName() // without a host name Validate asks for --name
	}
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
	if c, ok := out.Command.(Checker); ok && !l.incomplete {
		out.Problems = append(out.Problems, c.Problems(*o)...)
	}
	out.Options = *o
	return out
}

// file reads the configuration file, and returns the values of each key in their order.
func (m *model) file(name string, read func(string) ([]byte, error)) map[string][]string {
	if name == "" {
		return nil
	}
	text, err := read(name)
	if err != nil {
		m.problems = append(m.problems, unreadable("config", name, err))
		return nil
	}
	plain, err := tlscert.Text(text)
	if err != nil {
		m.problems = append(m.problems, unreadable("config", name, err))
		return nil
	}
	settings, problems := ParseFile(name, plain)
	if kind := conftext.KindOf(plain); kind != "" {
		m.problems = append(m.problems, Problem{
			"--config=" + quoteShell(name), "is a configuration of " + string(kind),
			"pingd import " + quoteShell(name) + " > pingd.conf prints the same for pingd",
		})
		return nil
	}
	m.problems = append(m.problems, problems...)
	values := map[string][]string{}
	for _, s := range settings {
		at := Source{Kind: FromFile, Name: name, Line: s.Line}
		f, ok := m.setting(s.Key)
		if !ok || s.Key == "config" || s.Key == "check" {
			m.problems = append(m.problems, unknownKey(m, at, s))
			continue
		}
		if prev := values[s.Key]; len(prev) > 0 && !f.IsSlice() {
			m.problems = append(m.problems, Problem{at.spell(s.Key, s.Value), "is set twice in this file", "keep one of the two lines"})
			continue
		}
		values[s.Key] = append(values[s.Key], s.Value)
		if _, ok := m.given[s.Key]; !ok {
			m.given[s.Key] = at
		}
	}
	return values
}

func unknownKey(m *model, at Source, s Setting) Problem {
	p := Problem{at.spell(s.Key, s.Value), "unknown setting", "pingd --help lists the settings"}
	if n := nearest(s.Key, m.names()); n != "" {
		p.Hint = n + " = " + quoteFile(s.Value)
	}
	if s.Key == "config" || s.Key == "check" {
		p.Rule, p.Hint = "cannot be set in a file", "pingd --"+s.Key
	}
	return p
}

// parse fills the grammar. Flags in args override env, and env overrides file.
func (m *model) parse(args []string, env map[string]string, file map[string][]string) error {
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "--"); ok {
			name, _, _ = strings.Cut(name, "=")
			m.given[name] = Source{Kind: FromFlag}
		}
	}
	resolve := func(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
		if v, ok := env[f.Name]; ok {
			if f.Tag.Sep == -1 {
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

// readSecret sets a secret in o from its variable or its file.
func (m *model) readSecret(o *Options, s *secretSetting, variable string, src Sources, out *Loaded) {
	at, file, secret := m.given[s.flag], s.file(o), s.text(o)
	if variable == "" && (*file == "" || at.Kind == FromFile) {
		if passed := s.credential(o, src); passed != "" {
			*file, at = passed, Source{}
		}
	}
	switch {
	case *file == "" && variable == "":
		return
	case *file == "", variable != "" && at.Kind == FromFile:
		*file, *secret = "", NewSecret(variable)
		if !secret.Set() {
			m.problems = append(m.problems, Problem{s.variable(), "contains only white space", "unset " + s.variable()})
		}
		return
	case variable != "" && at.Kind == FromEnv:
		m.problems = append(m.problems, Problem{s.variable(), "conflicts with " + at.Name, "unset " + s.variable()})
		return
	}
	text, err := src.ReadFile(*file)
	if err != nil {
		m.problems = append(m.problems, unreadable(s.flag, *file, err))
		return
	}
	where := at.spell(s.flag, *file)
	*secret, err = parseSecret(text)
	switch {
	case err != nil:
		m.problems = append(m.problems, Problem{where, err.Error(), "--" + s.flag + "=pingd.secret, made by " + makeSecret("pingd.secret")})
	case !secret.Set():
		m.problems = append(m.problems, Problem{where, "the file is empty", makeSecret(*file)})
	}
	if info, err := src.Stat(*file); err == nil && info.Mode().Perm()&0o004 != 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("secret file %s is readable by all users of this machine; chmod o-r %[1]s", *file))
	}
}

// makeSecret returns the shell command that creates a secret in file.
func makeSecret(file string) string {
	return "(umask 077; " + newSecret + " > " + quoteShell(file) + ")"
}

func unreadable(flag, name string, err error) Problem {
	p := Problem{Where: "--" + flag + "=" + quoteShell(name), Rule: err.Error(), Hint: "ls -l " + quoteShell(name)}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		p.Rule = "there is no such file"
		if strings.HasSuffix(flag, "secret-file") {
			p.Hint = makeSecret(name)
		}
	case errors.Is(err, fs.ErrPermission):
		p.Rule = "this user may not read it"
	}
	return p
}
