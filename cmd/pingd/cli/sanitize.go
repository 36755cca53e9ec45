package cli

import (
	"io"
	"strings"

	"pingd/monitor/termtext"
)

// sanitizingWriter replaces control characters in the text that it writes, so that names from other
// machines cannot send escape sequences to the terminal.
type sanitizingWriter struct{ io.Writer }

func (p sanitizingWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(p.Writer, sanitizeLines(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// sanitizeLines replaces all control characters except newlines.
func sanitizeLines(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = termtext.Sanitize(lines[i])
	}
	return strings.Join(lines, "\n")
}
