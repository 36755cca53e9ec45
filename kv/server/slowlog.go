package server

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"pingd/kv/resp"
	"pingd/kv/resp/session"
)

// slowLog holds the latest slow commands for SLOWLOG. It is safe for concurrent use.
type slowLog struct {
	mu      sync.Mutex
	nextID  int64
	maxLen  int
	entries []slowEntry // newest last
}

// slowEntry describes one slow command, or a slow batch.
type slowEntry struct {
	id         int64 // set by add
	at         time.Time
	took       time.Duration
	args       []string // see shortenArgs
	addr, name string   // of the client
}

// newSlowLog returns an empty log for 128 entries.
func newSlowLog() *slowLog { return &slowLog{maxLen: 128} }

// resize sets the maximum number of entries (slowlog-max-len).
func (l *slowLog) resize(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxLen = n
	l.trim()
}

func (l *slowLog) trim() {
	if n := len(l.entries) - l.maxLen; n > 0 {
		l.entries = append([]slowEntry(nil), l.entries[n:]...)
	}
}

// add appends an entry with the next ID.
func (l *slowLog) add(e slowEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.id = l.nextID
	l.nextID++
	l.entries = append(l.entries, e)
	l.trim()
}

// logIfSlow adds a command to the slow log if it took at least slowlog-log-slower-than. more is the
// number of other commands that ran in the same batch.
func (c *conn) logIfSlow(cmd *command, args [][]byte, start time.Time, took time.Duration, more int) {
	limit := c.srv.live.slowerThan.Load()
	if limit < 0 || took.Microseconds() < limit {
		return
	}
	if cmd.Name == "pingd.etcd" { // its argument is binary, and holds keys and values that no ACL rule can filter
		args = args[:1]
	}
	e := slowEntry{at: start, took: took, args: shortenArgs(session.Redact(cmd.Name, args)), addr: c.Addr, name: c.Name}
	if more > 0 {
		e.args = append(e.args, "... (with "+strconv.Itoa(more)+" more commands)")
	}
	c.srv.slowLog.add(e)
}

// logBatchIfSlow is like logIfSlow for the batch, which is logged under its first command. It also
// reports the batch to the latency monitor.
func (c *conn) logBatchIfSlow(start time.Time, took time.Duration) {
	b := &c.batch
	c.srv.latency.record(latencyEvent(b.calls[0]), start, took)
	args := b.cmds[0].Args
	if b.cmds[0].Txn != nil {
		args = [][]byte{[]byte("EXEC")}
	}
	c.logIfSlow(b.calls[0], args, start, took, len(b.cmds)-1)
}

// latest returns up to n entries, newest first, or all if n is negative.
func (l *slowLog) latest(n int) []slowEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n < 0 || n > len(l.entries) {
		n = len(l.entries)
	}
	list := make([]slowEntry, 0, n)
	for i := len(l.entries) - 1; len(list) < n; i-- {
		list = append(list, l.entries[i])
	}
	return list
}

// len returns the number of entries.
func (l *slowLog) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

// reset removes all entries (SLOWLOG RESET).
func (l *slowLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// The limits on the arguments in an entry, as in Redis.
const (
	maxSlowArgs     = 32
	maxSlowArgBytes = 128
)

// shortenArgs truncates the arguments of a command for an entry, and adds notes that say how much
// was left out.
func shortenArgs(args [][]byte) []string {
	short := make([]string, 0, min(len(args), maxSlowArgs))
	for i, a := range args {
		if i == maxSlowArgs-1 && len(args) > maxSlowArgs {
			return append(short, "... ("+strconv.Itoa(len(args)-i)+" more arguments)")
		}
		text := string(a[:min(len(a), maxSlowArgBytes)])
		if more := len(a) - maxSlowArgBytes; more > 0 {
			text += "... (" + strconv.Itoa(more) + " more bytes)"
		}
		short = append(short, text)
	}
	return short
}

// replyGet implements SLOWLOG GET [count]. It leaves out the entries that have an argument that is
// not visible to the client.
func (l *slowLog) replyGet(w *resp.Writer, args [][]byte, visible func(arg []byte) bool) {
	n := 10
	if len(args) > 2 {
		var err error
		if n, err = strconv.Atoi(string(args[2])); err != nil || n < -1 {
			w.Fail("ERR count should be greater than or equal to -1")
			return
		}
	}
	if len(args) > 3 {
		w.Fail(resp.MsgBadSubcommand("slowlog", args[1]))
		return
	}
	entries := slices.DeleteFunc(l.latest(n), func(e slowEntry) bool {
		return slices.ContainsFunc(e.args, func(arg string) bool { return !visible([]byte(arg)) })
	})
	w.Array(len(entries))
	for _, e := range entries {
		w.Array(6)
		w.Int(e.id)
		w.Int(e.at.Unix())
		w.Int(e.took.Microseconds())
		w.Strings(e.args)
		w.BulkString(e.addr)
		w.BulkString(e.name)
	}
}

// slowlogHelp implements SLOWLOG HELP.
func slowlogHelp(w *resp.Writer) {
	w.Help("SLOWLOG",
		"GET [<count>]",
		"    Return the latest entries (default 10, -1 = all): id, time, microseconds,",
		"    arguments, client's address, client's name.",
		"LEN",
		"    Return the number of entries.",
		"RESET",
		"    Remove all entries.")
}
