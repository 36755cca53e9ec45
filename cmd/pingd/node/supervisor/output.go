package supervisor

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// maxLineLength is the length at which an unterminated line is written anyway.
const maxLineLength = 64 << 10

// outputMu keeps the lines of different instances from being interleaved.
var outputMu sync.Mutex

// lineWriter writes an instance's output line by line, with the instance's name before each line.
type lineWriter struct {
	to     io.Writer
	prefix string
	record func(name, line string) // may be nil

	mu           sync.Mutex
	partial      []byte // the start of a line whose newline has not arrived
	lastNonBlank string // used to explain why the program exited
}

func (l *lineWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []byte
	for rest := p; len(rest) > 0; {
		n := bytes.IndexByte(rest, '\n')
		if n < 0 {
			l.partial = append(l.partial, rest...)
			if len(l.partial) >= maxLineLength {
				out = l.finishLine(out)
			}
			break
		}
		l.partial = append(l.partial, rest[:n]...)
		out, rest = l.finishLine(out), rest[n+1:]
	}
	l.write(out)
	return len(p), nil // a full disk or a closed terminal must not stop the program
}

func (l *lineWriter) write(out []byte) {
	if len(out) == 0 {
		return
	}
	outputMu.Lock()
	defer outputMu.Unlock()
	_, _ = l.to.Write(out)
}

// finishLine appends the prefixed line in l.partial to out, and clears l.partial.
func (l *lineWriter) finishLine(out []byte) []byte {
	text := bytes.TrimSuffix(l.partial, []byte("\r"))
	if s := strings.TrimSpace(string(text[:min(len(text), 500)])); s != "" {
		l.lastNonBlank = s
	}
	if l.record != nil {
		l.record(l.prefix, string(text))
	}
	out = append(append(append(out, l.prefix...), " | "...), text...)
	l.partial = l.partial[:0]
	return append(out, '\n')
}

// flush writes the final line if it has no newline.
func (l *lineWriter) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.partial) > 0 {
		l.write(l.finishLine(nil))
	}
}

func (l *lineWriter) lastLine() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastNonBlank
}
