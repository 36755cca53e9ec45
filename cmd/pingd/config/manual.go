package config

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
)

// Manual returns the manual page pingd(1) in roff format. It is generated from the same grammar as
// the help. commands has the same meaning as for Load.
//
// The macros are described in man(7): .SH and .SS begin a section and a subsection, .TP begins an
// entry, .RS and .RE indent, and .nf and .fi enclose text that keeps its line breaks.
func Manual(version string, commands any) string {
	m := newModel(newGrammar(commands))
	b := &strings.Builder{}
	fmt.Fprintf(b, ".TH PINGD 1 \"\" %q\n.SH NAME\npingd \\- highly available web stack in one binary\n", escapeRoff("pingd "+version))
	b.WriteString(".SH SYNOPSIS\n.B pingd\n.RI [ flags ]\n.br\n.B pingd run\n.RI [ flags ]\n.B \\-\\-\n.I PROGRAM ...\n.br\n.B pingd\n.I COMMAND\n.RI [ flags ]\n")
	about, examples, _ := strings.Cut(helpFooter, "\nexamples:\n")
	b.WriteString(".SH DESCRIPTION\nHTTP proxy, visit counter, Redis-compatible store replicated by Raft, Sentinel and monitor. Without a command it starts the roles given by\n.BR \\-\\-role .\n.PP\n")
	b.WriteString(escapeRoff(strings.TrimSpace(about)) + "\n")
	b.WriteString(".SH COMMANDS\n")
	for _, c := range m.Model.Children {
		if !c.Hidden {
			writeManualEntry(b, commandUsage(c), c.Help)
			for _, f := range c.Flags {
				b.WriteString(".RS\n")
				writeManualFlag(b, f)
				b.WriteString(".RE\n")
			}
		}
	}
	b.WriteString(".SH FLAGS\n")
	for _, s := range sections {
		fmt.Fprintf(b, ".SS %s\n", s.title)
		for _, f := range m.settings() {
			if f.Tag.Get("roles") == s.roles {
				writeManualFlag(b, f)
			}
		}
	}
	b.WriteString(".SH EXAMPLES\n.nf\n" + escapeRoff(strings.Trim(examples, "\n")) + "\n.fi\n")
	b.WriteString(".SH FILES\n")
	writeManualEntry(b, "/etc/pingd.conf", "Settings of the service.")
	writeManualEntry(b, "/etc/pingd.secret", "The cluster secret. systemd passes a copy to the service.")
	writeManualEntry(b, "/var/lib/pingd", "Data of the service.")
	return b.String()
}

func writeManualFlag(b *strings.Builder, f *kong.Flag) {
	writeManualEntry(b, flagUsage(f), f.Help)
}

func writeManualEntry(b *strings.Builder, name, text string) {
	fmt.Fprintf(b, ".TP\n.B %s\n%s\n", escapeRoff(name), escapeRoff(text))
}

// escapeRoff escapes text so that roff prints it literally.
func escapeRoff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", "\\(ga", "^", `\(ha`, "~", `\(ti`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") {
			lines[i] = `\&` + line // a line that begins with a dot would be a macro
		}
	}
	return strings.Join(lines, "\n")
}
