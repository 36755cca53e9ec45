package supervisor

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// longLine is where a line without an end is cut.
const longLine = 64 << 10

// outputs lets only one copy write at a time.
var outputs sync.Mutex

// lines writes each line with the name of the copy before it.
type lines struct {
	to     io.Writer
	prefix string
	keep   func(name, line string) // nil: they are not kept

	mu   sync.Mutex
	rest []byte // the beginning of a line
	tail string // the last line that says something
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []byte
	for rest := p; len(rest) > 0; {
		n := bytes.IndexByte(rest, '\n')
		if n < 0 {
			l.rest = append(l.rest, rest...)
			if len(l.rest) >= longLine {
				out = l.line(out)
			}
			break
		}
		l.rest = append(l.rest, rest[:n]...)
		out, rest = l.line(out), rest[n+1:]
	}
	l.write(out)
	return len(p), nil // a full disk or a closed terminal must not end the program
}

func (l *lines) write(out []byte) {
	if len(out) == 0 {
		return
	}
	outputs.Lock()
	defer outputs.Unlock()
	_, _ = l.to.Write(out)
}

// line appends the line in l.rest to out.
func (l *lines) line(out []byte) []byte {
	text := bytes.TrimSuffix(l.rest, []byte("\r"))
	if s := strings.TrimSpace(string(text[:min(len(text), 500)])); s != "" {
		l.tail = s
	}
	if l.keep != nil {
		l.keep(l.prefix, string(text))
	}
	out = append(append(append(out, l.prefix...), " | "...), text...)
	l.rest = l.rest[:0]
	return append(out, '\n')
}

// flush writes a last line without an end.
func (l *lines) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.rest) > 0 {
		l.write(l.line(nil))
	}
}

func (l *lines) last() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tail
}
