package session

import (
	"log/slog"
	"sync/atomic"
	"time"

	"pingd/kv/resp"
)

// Server holds the state that all sessions of one server share.
type Server struct {
	passwords Passwords
	log       *slog.Logger
	mode      string
	role      func() string

	failedLogins atomic.Int64
	logLimit     LogLimiter
}

// WrongPasswords returns the number of failed logins.
func (s *Server) WrongPasswords() int64 { return s.failedLogins.Load() }

// LogLimiter limits log lines that clients can cause, so that they cannot fill the log. The zero
// value is ready. It is safe for concurrent use.
type LogLimiter struct{ last atomic.Int64 }

// logInterval is the minimum time between two lines.
const logInterval = time.Second

// Allow reports whether the next line may be logged.
func (l *LogLimiter) Allow() bool {
	now, last := time.Now().UnixNano(), l.last.Load()
	return now-last >= int64(logInterval) && l.last.CompareAndSwap(last, now)
}

// recordFailedLogin counts a failed login, and logs at most one line in each logInterval.
func (s *Server) recordFailedLogin(from *Session) {
	n := s.failedLogins.Add(1)
	if s.logLimit.Allow() {
		s.log.Warn("wrong password", "client", from.ID, "addr", from.Addr, "wrong_so_far", n)
	}
}

// NewServer returns a Server whose default user has the given passwords. HELLO reports mode
// ("standalone" or "sentinel") and, unless role is nil, its result ("master" or "replica").
func NewServer(passwords Passwords, log *slog.Logger, mode string, role func() string) *Server {
	return &Server{passwords: passwords, log: log, mode: mode, role: role}
}

// Session is the state of one connection, including the replies that have not been sent yet. Only
// the goroutine that serves the connection may use it. Create it with New.
type Session struct {
	resp.Writer
	srv *Server

	ID   int64
	Addr string // the client's host:port

	DB       uint8
	Authed   bool
	ReadOnly bool      // READONLY: reads use the data of this node, which may be stale
	NoEvict  bool      // CLIENT NO-EVICT
	NoTouch  bool      // CLIENT NO-TOUCH
	Mode     ReplyMode // CLIENT REPLY
	Name     string
	Lib      [2]string // name and version (CLIENT SETINFO)
	User     string
	Limited  bool // the client has only the permissions of an application; see Passwords

	limitedByCertificate bool // the client's TLS certificate grants only the permissions of an application

	// Users authenticates ACL users. If it is nil, there is only the default user.
	Users Users
	// OnAuth, unless nil, is called after a change of Authed.
	OnAuth func(authed bool)
}

// Users switches a connection between the ACL users of a server.
type Users interface {
	// Login switches the connection to the named user, if the password is valid.
	Login(name string, password []byte) bool
	// Default switches the connection back to the default user. If limited is set, it has only the
	// permissions of an application.
	Default(limited bool)
}

// New returns the session of a new connection.
func New(srv *Server, id int64, addr string) Session {
	return Session{
		Writer: resp.Writer{Proto: resp.RESP2}, srv: srv, ID: id, Addr: addr,
		Authed: srv.passwords.None(), User: "default",
	}
}

// Reset restores the initial state (Redis command RESET).
func (s *Session) Reset() {
	s.Mode, s.ReadOnly, s.DB, s.Name = ReplyOn, false, 0, ""
	s.NoEvict, s.NoTouch = false, false
	s.Proto = resp.RESP2
	s.becomeDefaultUser(s.limitedByCertificate)
	s.setAuthed(s.srv.passwords.None())
}

func (s *Session) becomeDefaultUser(limited bool) {
	s.User, s.Limited = "default", limited
	if s.Users != nil {
		s.Users.Default(limited)
	}
}

func (s *Session) setAuthed(yes bool) {
	s.Authed = yes
	if s.OnAuth != nil {
		s.OnAuth(yes)
	}
}

// SetReadOnly implements READONLY and READWRITE.
func (s *Session) SetReadOnly(yes bool) {
	s.ReadOnly = yes
	s.OK()
}

// ReplyMode is the mode of CLIENT REPLY.
type ReplyMode uint8

// The reply modes.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip     // the next command has no reply
	ReplySkipping // the current command has no reply
)
