package config

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"pingd/proxy/router"
)

// Shells returns the names that Completion accepts.
func Shells() []string { return []string{"bash", "zsh", "fish"} }

// Completion returns the completion script for a shell, or "" if the shell is not in Shells. The
// script is generated from the same grammar as the help. commands has the same meaning as for Load.
//
// A flag's "complete" tag lists its values, separated by commas. The special tags "file", "dir" and
// "balance" stand for file names, directory names and balancing algorithms.
func Completion(shell string, commands any) string {
	m := newModel(newGrammar(commands))
	c := completion{settings: m.settings()}
	for _, node := range m.Model.Children {
		if !node.Hidden {
			c.commands = append(c.commands, completedCommand{Node: node, allowed: flagsFor(m, node)})
		}
	}
	return c.script(shell)
}

// completion holds everything that a completion script can offer.
type completion struct {
	settings []*kong.Flag // the flags that are valid without a subcommand
	commands []completedCommand
}

type completedCommand struct {
	*kong.Node
	allowed []*kong.Flag // the flags that are valid for this subcommand
}

// flagsFor returns the flags that are valid for a subcommand: its own flags and the settings that
// its "uses" tag names. m is the kong parser for all of pingd's flags and subcommands.
func flagsFor(m *model, c *kong.Node) []*kong.Flag {
	flags := slices.Clone(c.Flags)
	for _, name := range settingsOf(c) {
		if f, ok := m.setting(name); ok {
			flags = append(flags, f)
		}
	}
	return flags
}

func (c completion) script(shell string) string {
	var b strings.Builder
	switch shell {
	case "bash":
		c.writeBash(&b)
	case "zsh":
		c.writeZsh(&b)
	case "fish":
		c.writeFish(&b)
	}
	return b.String()
}

// completedValues reports how a flag's value is completed: from a list of words, or with file or
// directory names.
func completedValues(f *kong.Flag) (words []string, files, dirs bool) {
	switch tag := f.Tag.Get("complete"); tag {
	case "":
		return nil, false, false
	case "balance":
		return router.BalanceNames(), false, false
	case "file", "dir":
		return nil, tag == "file", tag == "dir"
	default:
		return strings.Split(tag, ","), false, false
	}
}

// takesFile reports whether the argument of a subcommand is a file.
func (c completedCommand) takesFile() bool {
	return len(c.Positional) > 0 && (c.Positional[0].Name == "FILE" || c.Positional[0].Name == "PATH")
}

// firstSentence returns the first sentence of a help text, without its full stop.
func firstSentence(help string) string {
	s, _, _ := strings.Cut(help, ". ")
	return strings.TrimSuffix(s, ".")
}
