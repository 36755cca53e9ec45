package session

import (
	"strconv"
	"strings"

	"pingd/kv/resp"
)

const (
	errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."
	errNoPass    = "ERR AUTH <password> called without any password configured for the default user. " +
		"Are you sure your configuration is correct?"
	errHelloNoAuth = "NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
		"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the " +
		"RESP protocol version at the same time"
)

// Auth implements AUTH [user] password.
func (s *Session) Auth(args [][]byte) {
	switch {
	case len(args) > 3:
		s.Fail(resp.MsgSyntax)
	case len(args) == 2 && s.srv.passwords.None():
		s.Fail(errNoPass)
	case len(args) == 2 && s.login([]byte("default"), args[1]):
		s.OK()
	case len(args) == 3 && s.login(args[1], args[2]):
		s.OK()
	default:
		s.Fail(errWrongPass)
	}
}

// login authenticates the connection if the user name and password are valid. The server's own
// passwords are always valid for the default user, whatever ACL rules that user has. An
// application's password gives a limited session, which has only the permissions that applications
// need.
func (s *Session) login(user, password []byte) bool {
	isDefault := string(user) == "default"
	switch p := &s.srv.passwords; {
	case isDefault && p.None():
		s.becomeDefaultUser(s.limitedByCertificate)
	case isDefault && Matches(password, p.Full):
		s.becomeDefaultUser(false /* limited */)
	case isDefault && Matches(password, p.Apps):
		s.becomeDefaultUser(true /* limited */)
	case s.Users != nil && s.Users.Login(string(user), password):
		s.User, s.Limited = string(user), false
	default:
		s.srv.recordFailedLogin(s)
		return false
	}
	s.setAuthed(true)
	return true
}

// Hello implements HELLO [version [AUTH user password] [SETNAME name]].
func (s *Session) Hello(args [][]byte) {
	proto := s.Proto
	if len(args) > 1 {
		v, err := strconv.ParseInt(string(args[1]), 10, 64)
		switch {
		case err != nil:
			s.Fail("ERR Protocol version is not an integer or out of range")
			return
		case v < resp.RESP2 || v > resp.RESP3:
			s.Fail("NOPROTO unsupported protocol version")
			return
		}
		proto = uint8(v)
	}
	var user, password, name []byte
	for i := 2; i < len(args); i++ {
		left := len(args) - 1 - i
		switch option := strings.ToUpper(string(args[i])); {
		case option == "AUTH" && left >= 2:
			user, password = args[i+1], args[i+2]
			i += 2
		case option == "SETNAME" && left >= 1:
			name = args[i+1]
			i++
		default:
			s.Fail("ERR Syntax error in HELLO option '" + resp.Quote(args[i]) + "'")
			return
		}
	}
	switch {
	case user != nil && !s.login(user, password):
		s.Fail(errWrongPass)
	case !s.Authed:
		s.Fail(errHelloNoAuth)
	case name != nil && !validName(name):
		s.Fail(errBadName)
	default:
		if name != nil {
			s.Name = string(name)
		}
		s.Proto = proto
		s.writeHelloReply()
	}
}

func (s *Session) writeHelloReply() {
	fields := 6
	if s.srv.role != nil {
		fields++
	}
	s.Map(fields)
	s.BulkString("server")
	s.BulkString("redis")
	s.BulkString("version")
	s.BulkString(resp.RedisVersion)
	s.BulkString("proto")
	s.Int(int64(s.Proto))
	s.BulkString("id")
	s.Int(s.ID)
	s.BulkString("mode")
	s.BulkString(s.srv.mode)
	if s.srv.role != nil {
		s.BulkString("role")
		s.BulkString(s.srv.role())
	}
	s.BulkString("modules")
	s.Array(0)
}

// Redact returns the arguments of a command with all passwords replaced, so that they can be shown
// or logged. name is the command's name in lower case, as in "acl|setuser".
func Redact(name string, args [][]byte) [][]byte {
	var hide func(i int) bool
	switch name {
	case "auth":
		hide = func(i int) bool { return i > 0 }
	case "hello": // the user name and the password after AUTH
		hide = func(i int) bool {
			return (i > 1 && strings.EqualFold(string(args[i-1]), "AUTH")) || (i > 2 && strings.EqualFold(string(args[i-2]), "AUTH"))
		}
	case "acl|setuser":
		hide = func(i int) bool { return i > 1 }
	case "pingd|follow": // the URL of a Redis server may contain a password
		hide = func(i int) bool { return i == 2 && strings.Contains(string(args[i]), "@") }
	case "config|set":
		hide = func(i int) bool {
			setting := strings.ToLower(string(args[max(0, i-1)]))
			isValue := i > 2 && i%2 == 1 // CONFIG SET name value name value ...
			return isValue && (setting == "requirepass" || setting == "masterauth" || setting == "masteruser")
		}
	default:
		return args
	}
	shown := make([][]byte, len(args))
	for i, a := range args {
		shown[i] = a
		if hide(i) {
			shown[i] = []byte("(redacted)")
		}
	}
	return shown
}
