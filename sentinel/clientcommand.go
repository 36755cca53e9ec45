package sentinel

import (
	"context"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/resp/session"
)

// onSession adapts a handler that needs only the session.
func onSession(f func(*session.Session, [][]byte)) func(*client, context.Context, [][]byte) {
	return func(c *client, _ context.Context, args [][]byte) { f(&c.Session, args) }
}

// clientCommands returns the subcommands of CLIENT. Those marked operator are denied to clients
// with an application password. It is a function because a variable would cause an initialization
// cycle.
func clientCommands() map[string]command {
	withoutContext := func(f func(c *client, args [][]byte)) func(*client, context.Context, [][]byte) {
		return func(c *client, _ context.Context, args [][]byte) { f(c, args) }
	}
	return map[string]command{
		"caching":      {arity: 3, run: withoutContext((*client).caching)},
		"getname":      {arity: 2, run: onSession((*session.Session).GetName)},
		"getredir":     {arity: 2, run: withoutContext(func(c *client, _ [][]byte) { c.Int(c.trackingRedirect()) })},
		"help":         {arity: 2, run: withoutContext(func(c *client, _ [][]byte) { c.Help("CLIENT", clientHelp...) })},
		"id":           {arity: 2, run: withoutContext(func(c *client, _ [][]byte) { c.Int(c.ID) })},
		"info":         {arity: 2, run: withoutContext(func(c *client, _ [][]byte) { c.updateSnapshot(); session.ClientInfo(&c.Writer, c) })},
		"kill":         {arity: -3, operator: true, run: withoutContext((*client).kill)},
		"list":         {arity: -2, run: withoutContext(func(c *client, a [][]byte) { c.updateSnapshot(); c.server.clients.ClientList(&c.Writer, a) })},
		"no-evict":     {arity: 3, run: onSession((*session.Session).SetNoEvict)},
		"no-touch":     {arity: 3, run: onSession((*session.Session).SetNoTouch)},
		"pause":        {arity: -3, run: withoutContext((*client).pause)},
		"reply":        {arity: 3, run: onSession((*session.Session).SetReply)},
		"setinfo":      {arity: 4, run: onSession((*session.Session).SetInfo)},
		"setname":      {arity: 3, run: onSession((*session.Session).SetName)},
		"tracking":     {arity: -3, run: withoutContext((*client).setTracking)},
		"trackinginfo": {arity: 2, run: withoutContext((*client).trackingInfo)},
		"unblock":      {arity: -3, run: withoutContext(func(c *client, a [][]byte) { c.server.clients.ClientUnblock(&c.Writer, a) })},
		"unpause":      {arity: 2, run: withoutContext(func(c *client, _ [][]byte) { c.OK() })},
	}
}

// kill implements CLIENT KILL. A client that kills itself is disconnected after the reply.
func (c *client) kill(args [][]byte) {
	c.updateSnapshot()
	if c.server.clients.ClientKill(&c.Writer, c, args) {
		c.quit = true
	}
}

func (c *client) pause([][]byte) {
	c.Fail("ERR CLIENT PAUSE is not possible: this endpoint only reports the leader; pause the clients of a store node instead")
}

// setTracking implements CLIENT TRACKING, which client libraries send on every connection. It has
// no effect, because Sentinel has no keys.
func (c *client) setTracking(args [][]byte) {
	switch strings.ToLower(string(args[2])) {
	case "on":
		c.tracking = true
	case "off":
		c.tracking = false
	default:
		c.Fail(resp.MsgSyntax)
		return
	}
	c.OK()
}

// trackingRedirect returns the value for CLIENT GETREDIR: 0 while tracking is on, and -1 otherwise.
func (c *client) trackingRedirect() int64 {
	if c.tracking {
		return 0
	}
	return -1
}

func (c *client) caching([][]byte) {
	if !c.tracking {
		c.Fail("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
		return
	}
	c.OK()
}

func (c *client) trackingInfo([][]byte) {
	state := "off"
	if c.tracking {
		state = "on"
	}
	c.Map(3)
	c.BulkString("flags")
	c.Set(1)
	c.BulkString(state)
	c.BulkString("redirect")
	c.Int(c.trackingRedirect())
	c.BulkString("prefixes")
	c.Array(0)
}

var clientHelp = []string{
	"GETNAME", "    Return the name of the connection.",
	"ID", "    Return the ID of the connection.",
	"INFO", "    Describe the connection.",
	"KILL <ip:port> | <option> <value> [<option> <value> ...]", "    Close connections.",
	"LIST [TYPE <type> | ID <id> [<id> ...]]", "    Describe the connections.",
	"REPLY (ON|OFF|SKIP)", "    Choose whether commands get replies.",
	"SETINFO (LIB-NAME|LIB-VER) <value>", "    Set the name or version of the client library.",
	"SETNAME <name>", "    Name the connection.",
	"TRACKING (ON|OFF)", "    Accepted without effect: there are no keys.",
}
