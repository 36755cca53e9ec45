package config

import (
	"fmt"
	"io"
	"strings"
)

// Problem is one error in the configuration, as shown to the user.
type Problem struct {
	Where string // the flag, variable or line, with its value: "--check-rise=0"
	Rule  string // what is wrong: "must be 1 or more"
	Hint  string // what to type or do instead; one line
}

// Error returns "where: rule" and the hint on a line of its own.
func (p Problem) Error() string {
	var b strings.Builder
	if p.Where != "" {
		b.WriteString(p.Where + ": ")
	}
	b.WriteString(p.Rule)
	if p.Hint != "" {
		b.WriteString("\nhint: " + p.Hint)
	}
	return b.String()
}

// Report writes all problems to w, as pingd prints them.
func Report(w io.Writer, problems []Problem) {
	for _, p := range problems {
		fmt.Fprintf(w, "pingd: %v\n", p)
	}
	if len(problems) > 1 {
		fmt.Fprintf(w, "pingd: %d errors; nothing was started\n", len(problems))
	}
}

// Kind is the kind of source that a setting was read from.
type Kind int

// The kinds of sources, in order of precedence.
const (
	FromFlag Kind = iota
	FromEnv
	FromFile
	FromDefault
)

// Source is the place where a setting was set. The zero value is the command line.
type Source struct {
	Kind Kind
	Name string // the variable's name for FromEnv, the file's name for FromFile
	Line int    // for FromFile, starting at 1
}

// String returns a short description of the source.
func (s Source) String() string {
	switch s.Kind {
	case FromFlag:
		return "flag"
	case FromEnv:
		return s.Name
	case FromFile:
		return fmt.Sprintf("%s:%d", s.Name, s.Line)
	default:
		return "default"
	}
}

// format returns a setting in the notation of its source, so that the user can paste a hint there.
func (s Source) format(flag, value string) string {
	switch s.Kind {
	case FromEnv:
		return s.Name + "=" + quoteShell(value)
	case FromFile:
		return fmt.Sprintf("%s:%d: %s = %s", s.Name, s.Line, flag, value)
	default:
		return "--" + flag + "=" + quoteShell(value)
	}
}

// quoteShell quotes s for a POSIX shell if necessary. It escapes control characters, so that an
// untrusted value cannot control the terminal.
func quoteShell(s string) string {
	if s == "" {
		return "''"
	}
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return fmt.Sprintf("%q", s)
	}
	plain := func(r rune) bool {
		return isAlphanumeric(r) || strings.ContainsRune("-_./:,@%+=[]", r)
	}
	if strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }) {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	return s
}
