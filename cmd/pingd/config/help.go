package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// The layout of the help, in columns.
const (
	helpWidth      = 96
	helpTextColumn = 34 // the column where a description begins
)

const helpIntro = `pingd: a highly available web stack in one binary: proxy, visit counter, replicated Redis-compatible
store, Sentinel and monitor

usage:
  pingd [flags]              start the roles given by --role; by default, the whole stack
  pingd run [flags] -- PROGRAM ...
                             the same for your own application, in place of the visit counter
  pingd COMMAND [flags]      show or change a cluster; --join names a node (default: 127.0.0.1:6379)
`

const helpFooter = `
Every flag can also be set by an environment variable, such as PINGD_PROXY_ADDR for --proxy-addr, or
by a line in the --config file, such as: proxy-addr = :80. Flags override variables, and variables
override the file. Durations need a unit: 150ms, 2s, 1m. Port 0 means any free port. The exit status
is 0 after a graceful stop, 1 after a failure and 2 if the settings are invalid.

examples:
  The whole stack on this machine, with the monitor page on http://127.0.0.1:19999/
    pingd
    curl localhost:8080

  A cluster that survives the loss of a machine: run the same command on three machines
    pingd --bind=0.0.0.0 --secret-file=/etc/pingd.secret --join=h1,h2,h3 --expect=3

  A proxy for two backends, without a store
    pingd --role=proxy --backend=127.0.0.1:9001 --backend='127.0.0.1:9002 weight=3 check=/healthz'

  A second store on this machine
    pingd --role=store --name=s2 --data=d2 --join=127.0.0.1:6379 \
      --redis-addr=:6380 --raft-addr=:16380 --sentinel-addr=:26380 --admin-addr=:19998

  Show the cluster, and transfer leadership before maintenance
    pingd status --join=h1
    pingd transfer --join=h1
`

// sections lists the sections of the help. A section holds the flags whose "roles" tag equals
// roles.
var sections = []struct{ title, roles string }{
	{"every process", ""},
	{"role store", "store"},
	{"roles store and sentinel", "store,sentinel"},
	{"roles proxy and counter", "proxy,counter"},
	{"role proxy", "proxy"},
	{"role counter", "counter"},
	{"role monitor", "monitor"},
	{"pingd run", "run"},
}

// helpText returns the help for a subcommand, or the complete help if command is nil.
func helpText(m *model, command *kong.Node) string {
	var b strings.Builder
	if command != nil {
		writeCommandHelp(&b, m, command)
		return b.String()
	}
	b.WriteString(helpIntro)
	b.WriteString("\ncommands:\n")
	for _, c := range m.Model.Children {
		if !c.Hidden {
			writeHelpEntry(&b, commandUsage(c), c.Help)
		}
	}
	for _, s := range sections {
		fmt.Fprintf(&b, "\n%s:\n", s.title)
		for _, f := range m.settings() {
			if f.Tag.Get("roles") == s.roles {
				writeFlagHelp(&b, f)
			}
		}
	}
	b.WriteString(helpFooter)
	return b.String()
}

// clientFlagHelp describes the settings that mean something else to a subcommand than to the daemon:
// they say where to connect, not where to listen.
var clientFlagHelp = map[string]string{
	"join":       "Redis addresses of store nodes to connect to (default: 127.0.0.1:" + DefaultRedisPort + ").",
	"admin-addr": "Admin listener of the process to connect to.",
	"bind":       "Host to connect to if --admin-addr has no host.",
}

// writeCommandHelp writes the help for the subcommand c.
func writeCommandHelp(b *strings.Builder, m *model, c *kong.Node) {
	used := settingsOf(c)
	hasFlags := len(c.Flags) > 0 || used[0] != "" // without a "uses" tag, used is [""]
	synopsis := commandUsage(c)
	switch {
	case c.Name == runCommand:
		synopsis = "run [flags] -- PROGRAM [ARGUMENTS]"
	case c.Name == redisCLICommand: // all arguments after the name are redis-cli's
		synopsis += "\n       pingd [flags] " + synopsis
	case hasFlags:
		synopsis += " [flags]"
	}
	fmt.Fprintf(b, "usage: pingd %s\n\n", synopsis)
	writeWrapped(b, "", c.Help)
	if !hasFlags {
		return
	}
	b.WriteString("\nflags:\n")
	for _, f := range c.Flags {
		writeFlagHelp(b, f)
	}
	for _, f := range m.settings() {
		if !slices.Contains(used, f.Name) {
			continue
		}
		if text, ok := clientFlagHelp[f.Name]; ok && c.Name != runCommand {
			writeHelpEntry(b, flagUsage(f), text)
		} else {
			writeFlagHelp(b, f)
		}
	}
}

// settingsOf returns the names of the settings that a subcommand reads, according to its "uses"
// tag.
func settingsOf(c *kong.Node) []string {
	var names []string
	for name := range strings.SplitSeq(c.Tag.Get("uses"), ",") {
		switch name {
		case "tls":
			names = append(names, "tls-cert", "tls-key", "tls-ca", "tls-name")
		case "secret-file":
			names = append(names, name, "admin-secret-file")
		default:
			names = append(names, name)
		}
	}
	return names
}

// commandUsage returns a subcommand's name followed by its arguments.
func commandUsage(c *kong.Node) string {
	s := c.Name
	for _, p := range c.Positional {
		if p.Required {
			s += " " + p.Name
		} else {
			s += " [" + p.Name + "]"
		}
	}
	return s
}

func writeFlagHelp(b *strings.Builder, f *kong.Flag) { writeHelpEntry(b, flagUsage(f), f.Help) }

// flagUsage returns a flag with its default value, or with a placeholder if it has no default.
func flagUsage(f *kong.Flag) string {
	switch {
	case f.IsBool():
		return "--" + f.Name
	case f.HasDefault:
		return "--" + f.Name + "=" + f.Default
	}
	return "--" + f.Name + "=" + f.PlaceHolder
}

// writeHelpEntry writes a name and its description, which is wrapped and aligned at helpTextColumn.
func writeHelpEntry(b *strings.Builder, name, text string) {
	line := "  " + name
	if len(line) >= helpTextColumn-1 {
		b.WriteString(line + "\n")
		line = ""
	}
	writeWrapped(b, line+strings.Repeat(" ", helpTextColumn-len(line)), text)
}

// writeWrapped writes prefix and text, wrapped at helpWidth. Later lines are indented by the width of
// prefix.
func writeWrapped(b *strings.Builder, prefix, text string) {
	line, empty := prefix, true
	for word := range strings.FieldsSeq(text) {
		if !empty && len(line)+1+len(word) > helpWidth {
			b.WriteString(line + "\n")
			line, empty = strings.Repeat(" ", len(prefix)), true
		}
		if !empty {
			line += " "
		}
		line, empty = line+word, false
	}
	b.WriteString(strings.TrimRight(line, " ") + "\n")
}
