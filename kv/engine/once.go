package engine

import (
	"math"

	"pingd/kv/engine/dedup"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

var onceCommands = functions{
	"once":     cmdOnce,
	"onceincr": cmdOnceIncr,
}

// Namespaces of tokens: one token may be used with both commands.
var (
	onceSpace     = []byte("once")
	onceIncrSpace = []byte("onceincr")
)

// msgReplyGone is the error for a token whose command ran, with a reply too long to keep.
const msgReplyGone = "ERR ONCE ran this command before, and its reply was too long to keep: it is not run again"

// tokenEnd reads for how long to keep a token, and returns when it ends.
func tokenEnd(c *Call, i int) (due int64, ok bool) {
	ms, ok := c.ArgInt(i)
	if !ok {
		return 0, false
	}
	if ms <= 0 || ms > math.MaxInt64/2-c.Now {
		c.BadExpire()
		return 0, false
	}
	return c.Now + ms, true
}

// cmdOnce is ONCE token ms command [arg ...]: it runs the command and keeps the reply,
// errors included, for ms of log time. A further call with the token gets that reply, and
// the command does not run again. A blocking command that found nothing, or failed, does not
// use its token up: it may run again.
func cmdOnce(c *Call) {
	due, ok := tokenEnd(c, 2)
	if !ok {
		return
	}
	inner := c.Spec.Unwrap(c.Args)
	cmd := spec.Find(inner)
	for _, name := range []string{"ONCE", "ONCEINCR", "PINGD.USER"} {
		if isWord(inner[0], name) {
			c.Fail("ERR ONCE cannot run " + name)
			return
		}
	}
	if c.function(cmd) != nil && cmd == fullCommand {
		c.Fail("ERR ONCE cannot run PINGD.FULL")
		return
	}
	if c.inScript && c.Level >= accessLevel && cmd != nil && cmd.Is(spec.NoScript) && !cmd.Is(spec.Blocking) {
		c.Fail(msgNotFromScript)
		return
	}
	token := dedup.Hash(onceSpace, c.Args[1])
	if reply, ok := c.Store.Token(token, c.Now); ok {
		if len(reply) == 0 {
			c.Fail(msgReplyGone)
			return
		}
		c.Out = append(c.Out, reply...)
		return
	}
	start := len(c.Out)
	c.once, c.access.refused = true, false
	c.Execute(inner)
	c.once = false
	if c.access.refused {
		return
	}
	reply := c.Out[start:]
	if c.function(cmd) != nil && cmd.Is(spec.Blocking) && (reply[0] == '-' || resp.IsNull(reply)) {
		return
	}
	if c.TooLarge() {
		reply = nil
	}
	c.Store.PutToken(token, due, reply)
}

// cmdOnceIncr is ONCEINCR key ms token [token ...]: it increments the key once for each new
// token, keeps the number under the token for ms of log time, and replies with the numbers
// of all tokens. If an increment fails, its error is the reply, and later tokens are not
// used.
func cmdOnceIncr(c *Call) {
	due, ok := tokenEnd(c, 2)
	if !ok {
		return
	}
	key, start := c.Args[1], len(c.Out)
	c.Array(len(c.Args) - 3)
	for _, arg := range c.Args[3:] {
		token := dedup.Hash(onceIncrSpace, key, arg)
		if reply, ok := c.Store.Token(token, c.Now); ok {
			c.Out = append(c.Out, reply...)
			continue
		}
		mark := len(c.Out)
		sum, ok := add(c, key, 1)
		if !ok {
			c.Out = append(c.Out[:start], c.Out[mark:]...)
			return
		}
		c.Int(sum)
		c.Store.PutToken(token, due, c.Out[mark:])
	}
}
