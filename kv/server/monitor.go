package server

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// monitorClient is a client that has sent MONITOR. pushLine must not block or retain the line.
type monitorClient interface {
	pushLine(line []byte)
	seesCommand(args [][]byte) bool
}

// monitorClients is the set of clients that have sent MONITOR. The zero value is ready to use. It
// is safe for concurrent use.
type monitorClients struct {
	count atomic.Int64 // len(clients), readable without the lock

	mu      sync.RWMutex
	clients map[monitorClient]struct{}
}

// active reports whether any client is monitoring.
func (m *monitorClients) active() bool { return m.count.Load() > 0 }

// join adds a client and sends it the reply to MONITOR. The reply precedes all lines, and the client
// sees every command that starts after it has received the reply.
func (m *monitorClients) join(w monitorClient) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clients == nil {
		m.clients = map[monitorClient]struct{}{}
	}
	m.clients[w] = struct{}{}
	m.count.Store(int64(len(m.clients)))
	w.pushLine([]byte("+OK\r\n"))
}

// leave removes a client. It does nothing if the client is not in the set.
func (m *monitorClients) leave(w monitorClient) {
	if !m.active() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.clients, w)
	m.count.Store(int64(len(m.clients)))
}

// show sends a command to every client that may see it.
func (m *monitorClients) show(at time.Time, db uint8, addr string, args [][]byte) {
	line := appendMonitorLine(nil, at, db, addr, args)
	m.mu.RLock()
	defer m.mu.RUnlock()
	for w := range m.clients {
		if w.seesCommand(args) {
			w.pushLine(line)
		}
	}
}

// maxMonitorArg is how many bytes of an argument are shown. It limits the memory that a slow
// monitoring client needs.
const maxMonitorArg = 64 << 10

// appendMonitorLine appends the line that MONITOR shows for a command: time, database, client and
// arguments.
func appendMonitorLine(dst []byte, at time.Time, db uint8, addr string, args [][]byte) []byte {
	dst = append(dst, '+')
	dst = strconv.AppendInt(dst, at.Unix(), 10)
	dst = append(dst, '.')
	// Adding a million and dropping the leading 1 pads the microseconds to six digits.
	micros := strconv.Itoa(1_000_000 + at.Nanosecond()/1000)
	dst = append(dst, micros[1:]...)
	dst = append(dst, " ["...)
	dst = strconv.AppendUint(dst, uint64(db), 10)
	dst = append(dst, ' ')
	dst = append(dst, addr...)
	dst = append(dst, ']')
	for _, a := range args {
		dst = append(dst, ' ')
		dst = appendQuoted(dst, a[:min(len(a), maxMonitorArg)])
	}
	return append(dst, '\r', '\n')
}

// appendQuoted appends b as a quoted string, in the same way as Redis's sdscatrepr.
func appendQuoted(dst, b []byte) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	for _, c := range b {
		switch {
		case c == '\\' || c == '"':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, '\\', 'n')
		case c == '\r':
			dst = append(dst, '\\', 'r')
		case c == '\t':
			dst = append(dst, '\\', 't')
		case c == '\a':
			dst = append(dst, '\\', 'a')
		case c == '\b':
			dst = append(dst, '\\', 'b')
		case c < ' ' || c > '~':
			dst = append(dst, '\\', 'x', hex[c>>4], hex[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
