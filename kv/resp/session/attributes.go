package session

import (
	"strings"

	"pingd/kv/resp"
)

const errBadName = "ERR Client names cannot contain spaces, newlines or special characters."

// maxName limits the bytes of a client's name, which is part of CLIENT LIST.
const maxName = 4096

// validName reports whether name is short enough and has only printable ASCII characters other than
// space.
func validName(name []byte) bool {
	for _, b := range name {
		if b < '!' || b > '~' {
			return false
		}
	}
	return len(name) <= maxName
}

// GetName implements CLIENT GETNAME.
func (s *Session) GetName([][]byte) {
	if s.Name == "" {
		s.Null()
		return
	}
	s.BulkString(s.Name)
}

// SetName implements CLIENT SETNAME name.
func (s *Session) SetName(args [][]byte) {
	if !validName(args[2]) {
		s.Fail(errBadName)
		return
	}
	s.Name = string(args[2])
	s.OK()
}

// SetInfo implements CLIENT SETINFO LIB-NAME|LIB-VER value (Redis 7.2).
func (s *Session) SetInfo(args [][]byte) {
	index, ok := map[string]int{"LIB-NAME": 0, "LIB-VER": 1}[strings.ToUpper(string(args[2]))]
	switch {
	case !ok:
		s.Fail("ERR Unrecognized option '" + resp.Quote(args[2]) + "'")
	case !validName(args[3]):
		s.Fail("ERR " + strings.ToLower(string(args[2])) + " cannot contain spaces, newlines or special characters.")
	default:
		s.Lib[index] = string(args[3])
		s.OK()
	}
}

// SetNoEvict implements CLIENT NO-EVICT on|off. With it, a client that is slow to read large
// replies is not disconnected when the server needs the memory.
func (s *Session) SetNoEvict(args [][]byte) { s.parseOnOff(args[2], &s.NoEvict) }

// SetNoTouch implements CLIENT NO-TOUCH on|off. CLIENT LIST shows the mode, but it has no other
// effect.
func (s *Session) SetNoTouch(args [][]byte) { s.parseOnOff(args[2], &s.NoTouch) }

func (s *Session) parseOnOff(arg []byte, set *bool) {
	switch strings.ToUpper(string(arg)) {
	case "ON":
		*set = true
	case "OFF":
		*set = false
	default:
		s.Fail(resp.MsgSyntax)
		return
	}
	s.OK()
}

// SetReply implements CLIENT REPLY ON|OFF|SKIP.
func (s *Session) SetReply(args [][]byte) {
	switch strings.ToUpper(string(args[2])) {
	case "ON":
		s.Mode = ReplyOn
		s.OK()
	case "OFF":
		s.Mode = ReplyOff
	case "SKIP":
		if s.Mode != ReplyOff {
			s.Mode = ReplySkip
		}
	default:
		s.Fail(resp.MsgSyntax)
	}
}
