package server

import (
	"strings"

	"pingd/kv/resp"
)

// COMMANDLOG is Valkey's generalization of SLOWLOG. It has three logs: slow, large-request and
// large-reply. pingd keeps only the first, and reports the other two as empty.

// parseLogType reports whether name is the log of slow commands. If there is no such log, it
// replies with an error and ok is false.
func (c *conn) parseLogType(name []byte) (slow, ok bool) {
	switch strings.ToLower(string(name)) {
	case "slow":
		return true, true
	case "large-request", "large-reply":
		return false, true
	}
	c.Fail("ERR type should be one of the following: slow, large-request, large-reply")
	return false, false
}

// commandLogGet implements COMMANDLOG GET count type. Without the type, the arguments are those of
// SLOWLOG GET. c.seesText reports whether the client may see an argument, which could name a hidden
// key.
func (c *conn) commandLogGet(args [][]byte) {
	if slow, ok := c.parseLogType(args[3]); slow {
		c.srv.slowLog.replyGet(&c.Writer, args[:3], c.seesText)
	} else if ok {
		c.Array(0)
	}
}

// commandLogLen implements COMMANDLOG LEN type.
func (c *conn) commandLogLen(args [][]byte) {
	if slow, ok := c.parseLogType(args[2]); slow {
		c.Int(int64(c.srv.slowLog.len()))
	} else if ok {
		c.Int(0)
	}
}

// commandLogReset implements COMMANDLOG RESET type.
func (c *conn) commandLogReset(args [][]byte) {
	slow, ok := c.parseLogType(args[2])
	if slow {
		c.srv.slowLog.reset()
	}
	if ok {
		c.OK()
	}
}

func commandLogHelp(w *resp.Writer) {
	w.Help("COMMANDLOG",
		"GET <count> <type>",
		"    Return the latest entries (-1 = all) of a log. The log slow is the same as SLOWLOG.",
		"    The logs large-request and large-reply are empty.",
		"LEN <type>",
		"    Return the number of entries.",
		"RESET <type>",
		"    Remove all entries.")
}
