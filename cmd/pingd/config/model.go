package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"pingd/proxy/router"
)

// grammar describes the command line to kong: the settings, and the subcommands that the caller of
// Load registers.
type grammar struct {
	Options `embed:""`

	Start struct{} `cmd:"" default:"1" hidden:"" help:"Start the roles given by --role."`
	kong.Plugins
}

// newGrammar returns a grammar with the subcommands in the struct that commands points to. commands
// may be nil.
func newGrammar(commands any) *grammar {
	g := &grammar{}
	if commands != nil {
		g.Plugins = kong.Plugins{commands}
	}
	return g
}

// Checker is implemented by subcommands that validate their own arguments.
type Checker interface {
	// Problems returns all problems with the subcommand's arguments.
	Problems(Options) []Problem
}

// model is the parser for a grammar. It collects the errors in all values, whereas kong alone would
// stop at the first.
type model struct {
	*kong.Kong
	grammar  *grammar
	given    map[string]Source // where each setting found so far was set, by flag name
	problems []Problem
}

// newModel builds the parser for g. The grammar is fixed at compile time, so an error is a bug that
// any test finds, and newModel panics.
func newModel(g *grammar) *model {
	m := &model{grammar: g, given: map[string]Source{}}
	decode := func(decodeValue func(flag, text string, target reflect.Value) (rule, example string)) kong.MapperFunc {
		return func(ctx *kong.DecodeContext, target reflect.Value) error { return m.decode(ctx, target, decodeValue) }
	}
	k, err := kong.New(g,
		kong.Name("pingd"), kong.NoDefaultHelp(), kong.Vars{"balance": router.BalanceHelp()},
		kong.TypeMapper(reflect.TypeFor[time.Duration](), decode(decodeDuration)),
		kong.KindMapper(reflect.Int, decode(decodeInt)),
		kong.KindMapper(reflect.Bool, decode(decodeBool)),
		kong.TypeMapper(reflect.TypeFor[[]string](), decode(nil)), // m.decode splits lists itself
	)
	if err != nil {
		panic(fmt.Sprintf("grammar of the command line: %v", err))
	}
	m.Kong = k
	return m
}

// allSettings returns a model without subcommands, which is used to look up the tags of settings.
var allSettings = sync.OnceValue(func() *model { return newModel(&grammar{}) })

// decode reads one flag value into target. It splits lists itself and calls decodeValue for other
// types. An invalid value is recorded as a problem and replaced by the default, so that validation
// does not report it a second time.
//
// The struct tags of a setting control this: "words" lets spaces separate the items of a list,
// and "example" is the valid value that a hint shows.
func (m *model) decode(ctx *kong.DecodeContext, target reflect.Value, decodeValue func(string, string, reflect.Value) (string, string)) error {
	flag, text := ctx.Value.Name, "true"
	// A boolean flag is true unless it has a value after "=". Every other flag has a value.
	if t := ctx.Scan.Peek(); target.Kind() != reflect.Bool || t.Type == kong.FlagValueToken {
		text = ctx.Scan.Pop().String()
	}
	if target.Kind() == reflect.Slice {
		if ctx.Value.Tag.Has("words") {
			text = strings.Join(strings.Fields(text), ",") // --role="store proxy"
		}
		for part := range strings.SplitSeq(text, listSep(ctx.Value)) {
			part = strings.TrimSpace(part)
			if part != "" { // a trailing comma leaves an empty part
				target.Set(reflect.Append(target, reflect.ValueOf(part)))
			}
		}
		return nil
	}
	rule, example := decodeValue(flag, text, target)
	if rule == "" {
		return nil
	}
	if ctx.Value.HasDefault {
		decodeValue(flag, ctx.Value.Default, target)
		if example == "" {
			example = ctx.Value.Default
		}
	}
	if given := ctx.Value.Tag.Get("example"); given != "" {
		example = given
	}
	at := m.given[flag]
	m.problems = append(m.problems, Problem{Where: at.format(flag, text), Rule: rule, Hint: at.format(flag, example)})
	return nil
}

// decodeDuration, decodeInt and decodeBool store the value of text in target. If text is invalid,
// they return the rule that it breaks and, if they can guess it, the value that was meant: "45s"
// for 45, or 20000 for "20k".
func decodeDuration(_, text string, target reflect.Value) (rule, example string) {
	d, err := time.ParseDuration(strings.TrimSpace(text))
	if err != nil {
		if n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32); err == nil {
			example = fmt.Sprintf("%ds", n)
		}
		return "must be a duration with a unit, such as 150ms, 2s or 1m30s", example
	}
	target.SetInt(int64(d))
	return "", ""
}

func decodeInt(_, text string, target reflect.Value) (rule, example string) {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil {
		if thousands, ok := strings.CutSuffix(strings.ToLower(text), "k"); ok {
			if n, err := strconv.ParseUint(thousands, 10, 20); err == nil {
				example = strconv.FormatUint(n*1000, 10)
			}
		}
		return "must be a whole number", example
	}
	target.SetInt(int64(n))
	return "", ""
}

func decodeBool(_, text string, target reflect.Value) (rule, example string) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "on", "1":
		target.SetBool(true)
	case "false", "no", "off", "0":
		target.SetBool(false)
	default:
		return "must be true or false", ""
	}
	return "", ""
}

// listSep returns the separator between the values of a list flag: a comma, or a newline if the
// values may contain commas (the tag sep:"none"). A flag of the second kind is repeated on the
// command line and in a file. In an environment variable its values are still separated by commas.
func listSep(v *kong.Value) string {
	if v.Tag.Sep == -1 {
		return "\n"
	}
	return ","
}

// normalizeCase converts the value of an enumerated setting to lower case, so that case does not
// matter. The setting's tag "complete", which also serves shell completion, lists its values.
func (m *model) normalizeCase() {
	for _, f := range m.settings() {
		words := strings.Split(f.Tag.Get("complete"), ",")
		fix := func(v reflect.Value) {
			if word := strings.ToLower(v.String()); slices.Contains(words, word) {
				v.SetString(word)
			}
		}
		switch f.Target.Kind() {
		case reflect.String:
			fix(f.Target)
		case reflect.Slice:
			for i := range f.Target.Len() {
				fix(f.Target.Index(i))
			}
		}
	}
}

// settings returns the flags that can also be set in the environment and in a file.
func (m *model) settings() []*kong.Flag { return m.Model.Flags }

// setting returns the flag with the given name.
func (m *model) setting(name string) (*kong.Flag, bool) {
	i := slices.IndexFunc(m.Model.Flags, func(f *kong.Flag) bool { return f.Name == name })
	if i < 0 {
		return nil, false
	}
	return m.Model.Flags[i], true
}

// names returns the names of all settings.
func (m *model) names() []string {
	var names []string
	for _, f := range m.settings() {
		names = append(names, f.Name)
	}
	return names
}

// rolesOf returns the roles that a flag belongs to, or nil if it applies to every process.
func rolesOf(f *kong.Flag) []string {
	if s := f.Tag.Get("roles"); s != "" {
		return strings.Split(s, ",")
	}
	return nil
}

// envName returns the environment variable of a flag.
func envName(flag string) string {
	return "PINGD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}
