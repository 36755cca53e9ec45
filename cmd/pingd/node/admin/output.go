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

// Limits on what an Output keeps.
const (
	maxLines     = 100
	maxLineBytes = 1 << 10
	maxPrograms  = 256
)

// Output keeps the last lines of this process's log and of each program that it started. The zero
// value is ready to use. It is safe for concurrent use.
type Output struct {
	mu       sync.Mutex
	log      lineRing
	problems []adminclient.LogEntry // the last warnings and errors; other lines do not displace them
	programs map[string]*lineRing   // by instance name
}

// lineRing is a ring buffer of the last maxLines lines.
type lineRing struct {
	lines []string
	next  int // index of the oldest line, once the ring is full
}

func (l *lineRing) add(line string) {
	line = truncateLine(line)
	if len(l.lines) < maxLines {
		l.lines = append(l.lines, line)
		return
	}
	l.lines[l.next] = line
	l.next = (l.next + 1) % maxLines
}

func (l *lineRing) list() []string {
	return append(append([]string{}, l.lines[l.next:]...), l.lines[:l.next]...)
}

// Write records log lines. p must hold only complete lines.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for line := range bytes.Lines(p) {
		text := string(bytes.TrimRight(line, "\r\n"))
		o.log.add(text)
		if e, ok := parseEntry(text); ok {
			e.Text = truncateLine(e.Text)
			// Drop the oldest entry once there are maxLines.
			o.problems = append(o.problems[max(0, len(o.problems)-maxLines+1):], e)
		}
	}
	return len(p), nil
}

// Troubles returns the last warnings and errors of the log, oldest first.
func (o *Output) Troubles() []adminclient.LogEntry {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.problems)
}

func truncateLine(line string) string {
	if len(line) > maxLineBytes {
		return strings.ToValidUTF8(line[:maxLineBytes], "") + "…"
	}
	return line
}

// Add records a line of a program's output. The lines are kept after the program has exited,
// because they may explain why.
func (o *Output) Add(program, line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.programs[program]
	if l == nil {
		if len(o.programs) >= maxPrograms {
			return
		}
		if o.programs == nil {
			o.programs = map[string]*lineRing{}
		}
		l = new(lineRing)
		o.programs[program] = l
	}
	l.add(line)
}

// ErrNoOutput is returned for an unknown program.
var ErrNoOutput = errors.New("this process has started no program of that name")

// Last returns the last lines of a program, or of the log if program is empty.
func (o *Output) Last(program string) (adminclient.LastLines, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := adminclient.LastLines{Of: program}
	for name := range o.programs {
		out.Programs = append(out.Programs, name)
	}
	slices.Sort(out.Programs)
	from := &o.log
	if program != "" {
		from = o.programs[program]
		if from == nil {
			return out, ErrNoOutput
		}
	}
	out.Lines = from.list()
	return out, nil
}

// serveLog responds with the last lines of the log, or of the program named by ?of=. With
// ?troubles it responds with the last warnings and errors.
func (s *Server) serveLog(w http.ResponseWriter, r *http.Request) {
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
		refuse(w, http.StatusNotFound, err.Error(), "GET /log lists the programs")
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

// Trusts reports whether a request that passed this listener's checks comes from an operator. That
// is so if it had to present a secret or a certificate, or else if it comes directly from this
// machine and not through a proxy.
func (s *Server) Trusts(r *http.Request) bool {
	if len(s.cfg.Secrets) > 0 || s.cfg.ClientCerts {
		return true
	}
	return fromLoopback(r) && r.Header.Get("X-Forwarded-For") == "" && r.Header.Get("Forwarded") == "" && r.Header.Get("Via") == ""
}
