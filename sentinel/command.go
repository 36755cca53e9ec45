package sentinel

import (
	"context"
	"slices"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/resp/session"
)

// command is an entry in a table of commands or subcommands.
type command struct {
	arity int // number of arguments including the command name; -n means at least n
	run   func(c *client, ctx context.Context, args [][]byte)

	beforeAuth      bool // allowed before AUTH
	whileSubscribed bool // allowed while a RESP2 client has subscriptions
	operator        bool // denied to clients that authenticated with an application password
}

// commands holds the commands of Redis Sentinel, plus RESET.
var commands = commandTable()

// commandTable builds the table of commands. Handlers that need the table call this function,
// because using the variable would cause an initialization cycle.
func commandTable() map[string]command {
	return map[string]command{
		"acl":          {arity: -2, run: dispatchSubcommand("acl")},
		"auth":         {arity: -2, run: onSession((*session.Session).Auth), beforeAuth: true},
		"client":       {arity: -2, run: dispatchSubcommand("client")},
		"command":      {arity: -1, run: (*client).command},
		"hello":        {arity: -1, run: (*client).hello, beforeAuth: true},
		"info":         {arity: -1, run: (*client).info},
		"ping":         {arity: -1, run: (*client).ping, whileSubscribed: true},
		"psubscribe":   {arity: -2, run: subscriptionHandler(true /* isPattern */, true /* subscribe */), whileSubscribed: true},
		"publish":      {arity: 3, run: (*client).publish},
		"punsubscribe": {arity: -1, run: subscriptionHandler(true /* isPattern */, false /* subscribe */), whileSubscribed: true},
		"quit":         {arity: -1, run: (*client).quitCommand, beforeAuth: true, whileSubscribed: true},
		"reset":        {arity: 1, run: (*client).reset, beforeAuth: true, whileSubscribed: true},
		"role":         {arity: 1, run: (*client).role},
		"sentinel":     {arity: -2, run: dispatchSubcommand("sentinel")},
		"shutdown":     {arity: -1, run: (*client).shutdown},
		"subscribe":    {arity: -2, run: subscriptionHandler(false /* isPattern */, true /* subscribe */), whileSubscribed: true},
		"unsubscribe":  {arity: -1, run: subscriptionHandler(false /* isPattern */, false /* subscribe */), whileSubscribed: true},
	}
}

// subcommandTables returns the subcommands of each command that has any.
func subcommandTables() map[string]map[string]command {
	return map[string]map[string]command{"acl": aclCommands(), "client": clientCommands(), "command": commandCommands(), "sentinel": sentinelCommands}
}

// dispatchSubcommand returns the handler of a command with subcommands.
func dispatchSubcommand(name string) func(*client, context.Context, [][]byte) {
	return func(c *client, ctx context.Context, args [][]byte) {
		sub, ok := lookup(c.server.subcommands[name], args[1])
		switch {
		case !ok:
			c.Fail(resp.MsgUnknownSubcommand(name, args[1]))
		case !sub.acceptsArgCount(len(args)):
			c.Fail(resp.MsgWrongArity(name + "|" + strings.ToLower(string(args[1]))))
		case sub.operator && c.Limited:
			c.Fail("NOPERM this user has no permissions to run the '" + name + "|" + strings.ToLower(string(args[1])) + "' command")
		default:
			sub.run(c, ctx, args)
		}
	}
}

// lookup finds an entry by its name, ignoring case.
func lookup(table map[string]command, name []byte) (command, bool) {
	var lower [32]byte
	if len(name) > len(lower) {
		return command{}, false
	}
	for i, b := range name {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		lower[i] = b
	}
	cmd, ok := table[string(lower[:len(name)])]
	return cmd, ok
}

func (cmd command) acceptsArgCount(count int) bool {
	if cmd.arity < 0 {
		return count >= -cmd.arity
	}
	return count == cmd.arity
}

// execute runs one command and appends its reply to c.Out, unless CLIENT REPLY has
// switched replies off.
func (c *client) execute(ctx context.Context, args [][]byte) {
	if c.Mode == session.ReplyOn {
		c.dispatch(ctx, args)
		return
	}
	before := len(c.Out)
	// After CLIENT REPLY SKIP, the mode is ReplySkip. It is ReplySkipping while the next command
	// runs, whose reply is discarded.
	if c.Mode == session.ReplySkip {
		c.Mode = session.ReplySkipping
	}
	c.dispatch(ctx, args)
	switch c.Mode {
	case session.ReplyOn: // this command was CLIENT REPLY ON: the client expects the reply
	case session.ReplySkipping:
		c.Out, c.Mode = c.Out[:before], session.ReplyOn
	default:
		c.Out = c.Out[:before]
	}
}

// dispatch looks up a command, checks that the client may run it now, and runs it.
func (c *client) dispatch(ctx context.Context, args [][]byte) {
	cmd, ok := lookup(commands, args[0])
	const maxNameLen = 128
	name := strings.ToLower(string(args[0][:min(len(args[0]), maxNameLen)]))
	if ok {
		c.lastCommand = name
		if len(args) > 1 && c.server.subcommands[name] != nil {
			c.lastCommand += "|" + strings.ToLower(resp.Quote(args[1]))
		}
	}
	switch {
	case !ok:
		c.Fail(resp.MsgUnknownCommand(args))
		if name == "post" || name == "host:" { // like Redis, do not execute the body of an HTTP request
			if c.server.logLimit.Allow() {
				c.server.log.Warn("possible cross protocol attack, connection closed", "addr", c.conn.RemoteAddr().String())
			}
			c.quit = true
		}
	case !cmd.acceptsArgCount(len(args)):
		c.Fail(resp.MsgWrongArity(name))
	case !c.Authed && !cmd.beforeAuth:
		c.Fail("NOAUTH Authentication required.")
	case c.Proto == resp.RESP2 && !cmd.whileSubscribed && c.subs.count() > 0:
		c.Fail("ERR Can't execute '" + name +
			"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	default:
		cmd.run(c, ctx, args)
	}
}

func (c *client) ping(_ context.Context, args [][]byte) {
	text := ""
	if len(args) == 2 {
		text = string(args[1])
	}
	switch {
	case len(args) > 2:
		c.Fail(resp.MsgWrongArity("ping"))
	case c.Proto == resp.RESP2 && c.subs.count() > 0:
		c.Array(2)
		c.BulkString("pong")
		c.BulkString(text)
	case len(args) == 2:
		c.BulkString(text)
	default:
		c.Status("PONG")
	}
}

func (c *client) quitCommand(context.Context, [][]byte) {
	c.OK()
	c.quit = true
}

func (c *client) reset(context.Context, [][]byte) {
	for _, pattern := range []bool{false, true} {
		for _, name := range c.subs.names(pattern) {
			c.subs.change(pattern, false /* subscribe */, name)
		}
	}
	c.Reset()
	c.tracking = false
	c.subs.setProto(c.Proto)
	c.Status("RESET")
}

func (c *client) shutdown(context.Context, [][]byte) {
	c.Fail("ERR SHUTDOWN: this Sentinel endpoint is part of pingd. Stop the process with SIGTERM instead")
}

func (c *client) publish(_ context.Context, args [][]byte) {
	if string(args[1]) != "__sentinel__:hello" {
		c.Fail("ERR Only HELLO messages are accepted by Sentinel instances.")
		return
	}
	// Another Sentinel is announcing itself. Ignore it, because Raft determines the membership.
	c.Int(1)
}

func (c *client) role(context.Context, [][]byte) {
	c.Array(2)
	c.BulkString("sentinel")
	st, _ := c.server.refresh()
	if !st.hasMaster {
		c.Array(0)
		return
	}
	c.Array(1)
	c.BulkString(c.server.cfg.MasterName)
}

// hello implements HELLO. Pub/Sub messages use the same protocol version as replies.
func (c *client) hello(_ context.Context, args [][]byte) {
	c.Hello(args)
	c.subs.setProto(c.Proto)
}

// subscriptionHandler returns the handler of SUBSCRIBE, UNSUBSCRIBE, PSUBSCRIBE or PUNSUBSCRIBE.
func subscriptionHandler(isPattern, subscribe bool) func(*client, context.Context, [][]byte) {
	kind := "subscribe"
	if !subscribe {
		kind = "unsubscribe"
	}
	if isPattern {
		kind = "p" + kind
	}
	return func(c *client, _ context.Context, args [][]byte) {
		names := make([]string, 0, len(args)-1)
		for _, a := range args[1:] {
			names = append(names, string(a))
		}
		if len(names) == 0 { // unsubscribe from everything
			names = c.subs.names(isPattern)
			slices.Sort(names)
		}
		if len(names) == 0 { // there were no subscriptions
			c.Push(3)
			c.BulkString(kind)
			c.Null()
			c.Int(int64(c.subs.count()))
			return
		}
		if subscribe {
			c.server.hub.join(c)
		}
		for _, name := range names {
			count, ok := c.subs.change(isPattern, subscribe, name)
			if !ok {
				c.Fail("ERR too many subscriptions, or the name is too long")
				return
			}
			c.Push(3)
			c.BulkString(kind)
			c.BulkString(name)
			c.Int(int64(count))
		}
	}
}
