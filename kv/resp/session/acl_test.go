package session

import (
	"log/slog"
	"strings"
	"testing"
)

// TestACL checks the exact replies of the ACL subcommands. An empty resp3 means the same as resp2.
// The replies show zeros in place of the password's hash, because that password is the cluster's
// secret.
func TestACL(t *testing.T) {
	zeros := strings.Repeat("0", 64)
	const rest = "$8\r\ncommands\r\n$5\r\n+@all\r\n$4\r\nkeys\r\n$2\r\n~*\r\n$8\r\nchannels\r\n$2\r\n&*\r\n$9\r\nselectors\r\n*0\r\n"
	for _, c := range []struct {
		line         string
		run          func(*Session, [][]byte)
		secret       string // the default user's password, if any
		resp2, resp3 string
	}{
		{"ACL WHOAMI", (*Session).ACLWhoAmI, "", "$7\r\ndefault\r\n", ""},
		{"ACL USERS", (*Session).ACLUsers, "", "*1\r\n$7\r\ndefault\r\n", ""},
		{"ACL LIST", (*Session).ACLList, "", "*1\r\n$34\r\nuser default on nopass ~* &* +@all\r\n", ""},
		{"ACL LIST", (*Session).ACLList, "pw", "*1\r\n$93\r\nuser default on #" + zeros + " ~* &* +@all\r\n", ""},
		{"ACL GETUSER nobody", (*Session).ACLGetUser, "", "$-1\r\n", "_\r\n"},
		{"ACL GETUSER Default", (*Session).ACLGetUser, "", "$-1\r\n", "_\r\n"},
		{
			"ACL GETUSER default", (*Session).ACLGetUser, "pw",
			"*12\r\n$5\r\nflags\r\n*1\r\n$2\r\non\r\n$9\r\npasswords\r\n*1\r\n$64\r\n" + zeros + "\r\n" + rest,
			"%6\r\n$5\r\nflags\r\n~1\r\n$2\r\non\r\n$9\r\npasswords\r\n*1\r\n$64\r\n" + zeros + "\r\n" + rest,
		},
		{"ACL LOG", (*Session).ACLLog, "", "*0\r\n", ""},
		{"ACL LOG -5", (*Session).ACLLog, "", "*0\r\n", ""},
		{"ACL LOG reset", (*Session).ACLLog, "", "+OK\r\n", ""},
		{"ACL LOG x", (*Session).ACLLog, "", "-ERR value is not an integer or out of range\r\n", ""},
		{"ACL LOG RESET x", (*Session).ACLLog, "", "-ERR unknown subcommand or wrong number of arguments for 'LOG'. Try ACL HELP.\r\n", ""},
		{"ACL LOAD", (*Session).ACLFile, "", "-ERR This Redis instance is not configured to use an ACL file. The only user is default.\r\n", ""},
		{"ACL SETUSER a", (*Session).ACLChange, "", "-ERR users cannot be changed: the only user is default, with the cluster's secret as its password\r\n", ""},
	} {
		for proto, want := range map[uint8]string{2: c.resp2, 3: c.resp3} {
			if want == "" {
				want = c.resp2
			}
			var passwords Passwords
			if c.secret != "" {
				passwords.Full = []string{c.secret}
			}
			s := New(NewServer(passwords, slog.New(slog.DiscardHandler), "standalone", nil /* role */), 1 /* id */, "a:1")
			s.Proto = proto
			c.run(&s, args(c.line))
			if string(s.Out) != want {
				t.Errorf("RESP%d %s: %q, want %q", proto, c.line, s.Out, want)
			}
		}
	}
}
