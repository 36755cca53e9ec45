package acl

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pingd/kv/resp"
)

// Log holds the latest commands and logins that one node refused, for ACL LOG. The zero value keeps
// no entries until SetMaxLen is called. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	maxLen  int        // the setting acllog-max-len
	entries []LogEntry // newest first
}

// Refusal describes a refused command or login. Equal refusals share one entry of the log.
type Refusal struct {
	Reason  string // auth, command, key or channel
	Context string // toplevel or multi
	Object  string // the command, key or channel
	User    string
}

// LogEntry is an entry of the log.
type LogEntry struct {
	Refusal
	Count  int64
	Time   time.Time // of the latest refusal
	Client string    // the latest client, as a line of CLIENT LIST
}

const (
	// maxLoggedName limits the bytes of a logged object or user name. Redis has no such limit.
	maxLoggedName = 1 << 10
	// As in Redis, a refusal is merged into an equal one among the newest mergeDepth entries that
	// is at most mergeWindow old.
	mergeDepth  = 10
	mergeWindow = time.Minute
)

// Add records a refusal. client describes the client as a line of CLIENT LIST.
func (l *Log) Add(r Refusal, client string) {
	r.Object = r.Object[:min(len(r.Object), maxLoggedName)]
	r.User = r.User[:min(len(r.User), maxLoggedName)]
	e := LogEntry{Refusal: r, Count: 1, Time: time.Now(), Client: client}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries[:min(len(l.entries), mergeDepth)] {
		if old := &l.entries[i]; old.Refusal == r && e.Time.Sub(old.Time) <= mergeWindow {
			e.Count += old.Count
			// Move the merged entry to the front.
			copy(l.entries[1:i+1], l.entries[:i])
			l.entries[0] = e
			return
		}
	}
	l.entries = append([]LogEntry{e}, l.entries...)
	l.entries = l.entries[:min(len(l.entries), l.maxLen)]
}

// SetMaxLen sets how many entries are kept.
func (l *Log) SetMaxLen(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxLen = n
	l.entries = l.entries[:min(len(l.entries), n)]
}

// Latest returns up to n entries, newest first.
func (l *Log) Latest(n int) []LogEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[:min(n, len(l.entries))])
}

func (l *Log) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// Command implements ACL LOG [count|RESET].
func (l *Log) Command(w *resp.Writer, args [][]byte) {
	count := 10
	switch {
	case len(args) > 3:
		w.Fail(resp.MsgBadSubcommand("acl", args[1]))
		return
	case len(args) == 3 && strings.EqualFold(string(args[2]), "RESET"):
		l.reset()
		w.OK()
		return
	case len(args) == 3:
		var err error
		if count, err = strconv.Atoi(string(args[2])); err != nil {
			w.Fail(resp.MsgNotInteger)
			return
		}
	}
	entries := l.Latest(max(0, count))
	now := time.Now()
	w.Array(len(entries))
	for _, e := range entries {
		w.Map(7)
		w.BulkString("count")
		w.Int(e.Count)
		for _, text := range []string{"reason", e.Reason, "context", e.Context, "object", e.Object, "username", e.User, "age-seconds"} {
			w.BulkString(text)
		}
		w.Double(now.Sub(e.Time).Seconds())
		w.BulkString("client-info")
		w.BulkString(e.Client)
	}
}
