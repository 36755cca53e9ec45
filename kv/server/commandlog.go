package server

import (
	"strings"

	"pingd/kv/resp"
)

// COMMANDLOG is what Valkey calls SLOWLOG, with logs of large requests and replies. These are empty here.

// isSlowLog reports whether a log is the one of slow commands; not ok after replying that there is no such log.
func (c *conn) isSlowLog(name []byte) (slow, ok bool) {
	switch strings.ToLower(string(name)) {
	case "slow":
		return true, true
	case "large-request", "large-reply":
		return false, true
	}
	c.Fail("ERR type should be one of the following: slow, large-request, large-reply")
	return false, false
}

// commandLogGet is COMMANDLOG GET count type.
func (c *conn) commandLogGet(args [][]byte) {
	if slow, ok := c.isSlowLog(args[3]); slow {
		c.srv.slow.replyGet(&c.Writer, args[:3], c.seesText)
	} else if ok {
		c.Array(0)
	}
}

// commandLogLen is COMMANDLOG LEN type.
func (c *conn) commandLogLen(args [][]byte) {
	if slow, ok := c.isSlowLog(args[2]); slow {
		c.Int(int64(c.srv.slow.len()))
	} else if ok {
		c.Int(0)
	}
}

// commandLogReset is COMMANDLOG RESET type.
func (c *conn) commandLogReset(args [][]byte) {
	slow, ok := c.isSlowLog(args[2])
	if slow {
		c.srv.slow.reset()
	}
	if ok {
		c.OK()
	}
}

func commandLogHelp(w *resp.Writer) {
	w.Help("COMMANDLOG",
		"GET <count> <type>",
		"    Return the latest entries (-1 = all) of the log slow: those of SLOWLOG GET.",
		"    The logs large-request and large-reply are empty.",
		"LEN <type>",
		"    Return the number of entries.",
		"RESET <type>",
		"    Remove all entries.")
}
