package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"pingd/monitor/adminclient"
)

// Bounds of Output.
const (
	keptLines   = 100
	keptLine    = 1 << 10 // bytes of a line
	keptSources = 256
)

// Output keeps the last lines of this process's log, and of the programs that it started. The zero value is
// ready. Safe for concurrent use.
type Output struct {
	mu       sync.Mutex
	log      lastLines
	troubles []adminclient.LogEntry // the last warnings and errors, which others do not push out
	of       map[string]*lastLines  // by program
}

// lastLines is a ring.
type lastLines struct {
	lines []string
	next  int // the oldest line, once there are keptLines
}

func (l *lastLines) add(line string) {
	line = shortened(line)
	if len(l.lines) < keptLines {
		l.lines = append(l.lines, line)
		return
	}
	l.lines[l.next] = line
	l.next = (l.next + 1) % keptLines
}

func (l *lastLines) list() []string {
	return append(append([]string{}, l.lines[l.next:]...), l.lines[:l.next]...)
}

// Write takes whole lines of the log. It implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for line := range bytes.Lines(p) {
		text := string(bytes.TrimRight(line, "\r\n"))
		o.log.add(text)
		if e, ok := parseEntry(text); ok {
			e.Text = shortened(e.Text)
			o.troubles = append(o.troubles[max(0, len(o.troubles)-keptLines+1):], e)
		}
	}
	return len(p), nil
}

// Troubles returns the last warnings and errors of the log, oldest first.
func (o *Output) Troubles() []adminclient.LogEntry {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.troubles)
}

func shortened(line string) string {
	if len(line) > keptLine {
		return strings.ToValidUTF8(line[:keptLine], "") + "…"
	}
	return line
}

// Add takes a line of a program. The lines stay when the program has ended: they may say why.
func (o *Output) Add(program, line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.of[program]
	if l == nil {
		if len(o.of) >= keptSources {
			return
		}
		if o.of == nil {
			o.of = map[string]*lastLines{}
		}
		l = new(lastLines)
		o.of[program] = l
	}
	l.add(line)
}

// ErrNoOutput is returned for a program that is not known.
var ErrNoOutput = errors.New("this process has started no program of that name")

// Last returns the last lines of a program, or of the log if program is empty.
func (o *Output) Last(program string) (adminclient.LastLines, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := adminclient.LastLines{Of: program}
	for name := range o.of {
		out.Programs = append(out.Programs, name)
	}
	slices.Sort(out.Programs)
	from := &o.log
	if program != "" {
		if from = o.of[program]; from == nil {
			return out, ErrNoOutput
		}
	}
	out.Lines = from.list()
	return out, nil
}

// serveOutput answers with the last lines of the log, or of the program ?of=.
func (s *Server) serveOutput(w http.ResponseWriter, r *http.Request) {
	if s.cfg.Output == nil {
		refuse(w, http.StatusNotFound, "this process keeps no lines of its log", "journalctl -u pingd")
		return
	}
	if !s.Trusts(r) {
		refuse(w, http.StatusForbidden, "log lines are shown to operators only", "start pingd with --secret-file=FILE, or ask from its own machine")
		return
	}
	var out adminclient.LastLines
	var err error
	if r.URL.Query().Has("troubles") {
		out.Troubles = s.cfg.Output.Troubles()
	} else {
		out, err = s.cfg.Output.Last(r.URL.Query().Get("of"))
	}
	if err != nil {
		refuse(w, http.StatusNotFound, err.Error(), "GET /log lists those that it has started")
		return
	}
	text, err := json.Marshal(out)
	if err != nil {
		refuse(w, http.StatusInternalServerError, err.Error(), "see the log of this process")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, '\n')) // the client may have left
}

// Trusts reports whether a request that passed the checks of this listener comes from an operator: by the secret or
// certificate, or without these from this machine and through no other proxy.
func (s *Server) Trusts(r *http.Request) bool {
	if len(s.cfg.Secrets) > 0 || s.cfg.ClientCerts {
		return true
	}
	return fromLoopback(r) && r.Header.Get("X-Forwarded-For") == "" && r.Header.Get("Forwarded") == "" && r.Header.Get("Via") == ""
}
