package cli

import (
	"io"
	"strings"

	"pingd/monitor/termtext"
)

// plain replaces control characters in what it writes: names from other machines must not
// send escape sequences to the terminal.
type plain struct{ io.Writer }

func (p plain) Write(b []byte) (int, error) {
	if _, err := io.WriteString(p.Writer, plainLines(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// plainLines replaces all control characters but the ends of lines.
func plainLines(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = termtext.Sanitize(lines[i])
	}
	return strings.Join(lines, "\n")
}
