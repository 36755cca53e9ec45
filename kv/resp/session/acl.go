package session

import (
	"strconv"
	"strings"

	"pingd/kv/resp"
)

// This file implements the ACL command for a server whose only user is "default", with all
// permissions. That user's password is the server's secret, so the replies reveal neither the
// password nor its hash.

// hiddenHash is shown in place of the password's hash.
var hiddenHash = strings.Repeat("0", 64)

// ACLWhoAmI implements ACL WHOAMI.
func (s *Session) ACLWhoAmI([][]byte) { s.BulkString(s.User) }

// ACLUsers implements ACL USERS.
func (s *Session) ACLUsers([][]byte) { s.Strings([]string{"default"}) }

// ACLList implements ACL LIST.
func (s *Session) ACLList([][]byte) {
	password := "nopass"
	if !s.srv.passwords.None() {
		password = "#" + hiddenHash
	}
	s.Strings([]string{"user default on " + password + " ~* &* +@all"})
}

// ACLGetUser implements ACL GETUSER name.
func (s *Session) ACLGetUser(args [][]byte) {
	if string(args[2]) != "default" {
		s.Null()
		return
	}
	flags, passwords := []string{"on", "nopass"}, []string{}
	if !s.srv.passwords.None() {
		flags, passwords = flags[:1], []string{hiddenHash}
	}
	s.Map(6) // flags, passwords, commands, keys, channels and selectors
	s.BulkString("flags")
	s.Set(len(flags))
	for _, f := range flags {
		s.BulkString(f)
	}
	s.BulkString("passwords")
	s.Strings(passwords)
	for _, text := range []string{"commands", "+@all", "keys", "~*", "channels", "&*"} {
		s.BulkString(text)
	}
	s.BulkString("selectors")
	s.Array(0)
}

// ACLLog implements ACL LOG [count|RESET]. No rule rejects a command, so the log is always empty.
func (s *Session) ACLLog(args [][]byte) {
	switch {
	case len(args) > 3:
		s.Fail(resp.MsgBadSubcommand("acl", args[1]))
	case len(args) == 3 && strings.EqualFold(string(args[2]), "RESET"):
		s.OK()
	case len(args) == 3 && !isInteger(args[2]):
		s.Fail(resp.MsgNotInteger)
	default:
		s.Array(0)
	}
}

func isInteger(b []byte) bool {
	_, err := strconv.ParseInt(string(b), 10, 64)
	return err == nil
}

// ACLFile implements ACL LOAD and ACL SAVE, which always fail.
func (s *Session) ACLFile([][]byte) {
	s.Fail("ERR This Redis instance is not configured to use an ACL file. The only user is default.")
}

// ACLChange implements ACL SETUSER and ACL DELUSER, which always fail.
func (s *Session) ACLChange([][]byte) {
	s.Fail("ERR users cannot be changed: the only user is default, with the cluster's secret as its password")
}
