package engine

import (
	"math"

	"pingd/kv/engine/dedup"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

var onceCommands = commandFuncs{
	"once":     cmdOnce,
	"onceincr": cmdOnceIncr,
}

// These namespaces keep the tokens of ONCE and ONCEINCR apart, so that a client may use the same
// token with both.
var (
	onceNamespace     = []byte("once")
	onceIncrNamespace = []byte("onceincr")
)

// msgReplyGone is the error for a retry whose command has already run, but whose reply was too long
// to store.
const msgReplyGone = "ERR ONCE ran this command before, and its reply was too long to keep: it is not run again"

// argTokenExpiry parses argument i, the lifetime of a token in milliseconds, and returns the
// token's expiry time.
func argTokenExpiry(c *Call, i int) (due int64, ok bool) {
	ms, ok := c.ArgInt(i)
	if !ok {
		return 0, false
	}
	if ms <= 0 || ms > math.MaxInt64/2-c.Now {
		c.failInvalidExpiry()
		return 0, false
	}
	return c.Now + ms, true
}

// cmdOnce implements ONCE token ms command [arg ...], which makes a command safe to retry. It runs
// the command and stores the reply, even an error, for ms milliseconds of log time. Another call
// with the same token gets the stored reply without running the command. A blocking command that
// found nothing or failed does not use up its token, so it may run again.
func cmdOnce(c *Call) {
	due, ok := argTokenExpiry(c, 2)
	if !ok {
		return
	}
	// inner holds the words of the wrapped command. cmd is nil if that command is unknown.
	inner := c.Spec.Unwrap(c.Args)
	cmd := spec.Find(inner)
	for _, name := range []string{"ONCE", "ONCEINCR", "PINGD.USER"} {
		if isWord(inner[0], name) {
			c.Fail("ERR ONCE cannot run " + name)
			return
		}
	}
	// implementationOf is nil for a command that is newer than the log entry. In such an entry,
	// PINGD.FULL must fail as an unknown command, as it did when the entry was first applied.
	if c.implementationOf(cmd) != nil && cmd == fullCommand {
		c.Fail("ERR ONCE cannot run PINGD.FULL")
		return
	}
	// ONCE must not let a script run a command that scripts may not run directly. Blocking commands
	// are exempt, and so are entries from before log format version accessLevel, which had no such
	// check.
	if c.inScript && c.Level >= accessLevel && cmd != nil && cmd.Is(spec.NoScript) && !cmd.Is(spec.Blocking) {
		c.Fail(msgNotFromScript)
		return
	}
	// If the token is known, this is a retry: send the stored reply.
	token := dedup.Hash(onceNamespace, c.Args[1])
	if reply, ok := c.Store.Token(token, c.Now); ok {
		if len(reply) == 0 {
			c.Fail(msgReplyGone)
			return
		}
		c.Out = append(c.Out, reply...)
		return
	}
	start := len(c.Out)
	c.inOnce, c.access.refused = true, false
	c.Execute(inner)
	c.inOnce = false
	if c.access.refused { // the client lacks a permission, so nothing ran and the token stays unused
		return
	}
	reply := c.Out[start:]
	// A blocking command that failed or found nothing leaves its token unused.
	if c.implementationOf(cmd) != nil && cmd.Is(spec.Blocking) && (reply[0] == '-' || resp.IsNull(reply)) {
		return
	}
	if c.TooLarge() {
		reply = nil // a retry gets msgReplyGone
	}
	c.Store.PutToken(token, due, reply)
}

// cmdOnceIncr implements ONCEINCR key ms token [token ...]. It increments the key once for each new
// token, and stores the resulting number under the token for ms milliseconds of log time. It
// replies with the number of each token. If an increment fails, the reply is its error, and the
// remaining tokens stay unused.
func cmdOnceIncr(c *Call) {
	due, ok := argTokenExpiry(c, 2)
	if !ok {
		return
	}
	key, start := c.Args[1], len(c.Out)
	c.Array(len(c.Args) - 3)
	for _, arg := range c.Args[3:] {
		token := dedup.Hash(onceIncrNamespace, key, arg)
		if reply, ok := c.Store.Token(token, c.Now); ok {
			c.Out = append(c.Out, reply...)
			continue
		}
		mark := len(c.Out)
		sum, ok := addToKey(c, key, 1)
		if !ok {
			c.Out = append(c.Out[:start], c.Out[mark:]...) // keep only the error
			return
		}
		c.Int(sum)
		c.Store.PutToken(token, due, c.Out[mark:])
	}
}
