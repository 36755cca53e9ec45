package sentinel

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
)

// commandCommands returns the subcommands of COMMAND that interactive clients need. No Sentinel
// command has keys.
func commandCommands() map[string]command {
	keys := func(c *client, _ context.Context, args [][]byte) {
		if _, ok := lookup(commandTable(), args[2]); ok {
			c.Fail("ERR The command has no key arguments")
		} else {
			c.Fail("ERR Invalid command specified")
		}
	}
	return map[string]command{
		"count": {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.Int(int64(len(commandTable()))) }},
		"docs":  {arity: -2, run: func(c *client, _ context.Context, _ [][]byte) { c.Map(0) }},
		// The command to examine has at least one argument.
		"getkeys":         {arity: -4, run: keys},
		"getkeysandflags": {arity: -4, run: keys},
		"help":            {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.Help("COMMAND", commandHelp...) }},
		"info":            {arity: -2, run: (*client).commandInfo},
		"list":            {arity: -2, run: (*client).commandList},
	}
}

// command implements COMMAND. Without a subcommand it is the same as COMMAND INFO.
func (c *client) command(ctx context.Context, args [][]byte) {
	if len(args) > 1 {
		dispatchSubcommand("command")(c, ctx, args)
		return
	}
	c.commandInfo(ctx, [][]byte{nil, nil}) // placeholders for the words COMMAND INFO
}

// commandInfo implements COMMAND INFO [name ...]. Without names it describes all commands.
func (c *client) commandInfo(_ context.Context, args [][]byte) {
	table, names := commandTable(), args[2:]
	if len(names) == 0 {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			names = append(names, []byte(name))
		}
	}
	c.Array(len(names))
	for _, name := range names {
		if cmd, ok := lookup(table, name); ok {
			c.writeCommandInfo(strings.ToLower(string(name)), cmd)
		} else {
			c.Null()
		}
	}
}

// commandList implements COMMAND LIST [FILTERBY PATTERN pattern]. The list includes subcommands.
func (c *client) commandList(_ context.Context, args [][]byte) {
	pattern := []byte("*")
	switch {
	case len(args) == 2:
	case len(args) == 5 && strings.EqualFold(string(args[2]), "FILTERBY") && strings.EqualFold(string(args[3]), "PATTERN"):
		pattern = bytes.ToLower(args[4])
	default:
		c.Fail(resp.MsgSyntax)
		return
	}
	names := slices.Collect(maps.Keys(commandTable()))
	for name, subs := range c.server.subcommands {
		for sub := range subs {
			names = append(names, name+"|"+sub)
		}
	}
	slices.Sort(names)
	c.Strings(slices.DeleteFunc(names, func(name string) bool { return !glob.Match(pattern, []byte(name)) }))
}

// writeCommandInfo writes the entry of one command in the reply to COMMAND INFO. Only the name, the
// arity and the subcommands are filled in.
func (c *client) writeCommandInfo(name string, cmd command) {
	c.Array(10)
	c.BulkString(name)
	c.Int(int64(cmd.arity))
	c.Set(0) // flags
	for range 3 {
		c.Int(0) // first and last key, step
	}
	for range 3 {
		c.Set(0) // categories, tips, key specifications
	}
	subs := c.server.subcommands[name]
	if len(subs) == 0 {
		c.Set(0) // Redis sends an empty set here, although it sends subcommands as an array
		return
	}
	c.Array(len(subs))
	for _, sub := range slices.Sorted(maps.Keys(subs)) {
		c.writeCommandInfo(name+"|"+sub, subs[sub])
	}
}

var commandHelp = []string{
	"(no subcommand)", "    Return details about all commands.",
	"COUNT", "    Return the number of commands.",
	"DOCS [<command-name> ...]", "    Always empty.",
	"GETKEYS <full-command>", "    Always an error: no command has keys.",
	"INFO [<command-name> ...]", "    Return details about commands.",
	"LIST", "    Return the names of all commands.",
}
