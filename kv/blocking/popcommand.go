package blocking

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/spec"
)

// popCommand is a parsed blocking command on lists or sorted sets.
type popCommand struct {
	db, proto uint8  // the client's database and RESP version
	client    uint64 // the client's ID for CLIENT TRACKING NOLOOP (engine.Command.Client)
	rights    string // the client's ACL permissions (engine.Command.Rights)

	args    [][]byte // the command, without ONCE
	keys    [][]byte // the keys that it pops from
	typ     keyType
	moves   bool          // BLMOVE or BRPOPLPUSH, which push the element to a destination list
	timeout time.Duration // 0 means none

	// Manager.mu protects the remaining fields until the waiter is done.
	once         [][]byte   // the words "ONCE token ms", or nil
	token        tokenState // who chose the token in once, and whether the log may hold a reply for it
	unknownSince time.Time  // when the outcome of an attempt became unknown; zero if all are known
}

// isPop reports whether args are a call of a blocking command on lists or sorted sets, with a valid
// number of arguments. cmd is nil for an unknown command.
func isPop(cmd *spec.Command, args [][]byte) bool {
	if cmd == nil || !cmd.Is(spec.Blocking) || !cmd.ArityOK(len(args)) {
		return false
	}
	return cmd.Group == spec.GroupList || cmd.Group == spec.GroupSortedSet
}

// parsePop parses a pop, with or without ONCE, that has passed syntaxChecker.check. A token that
// comes with the command is unchecked: the client may be retrying, so the log may already hold a
// reply for it.
func parsePop(cmd engine.Command) *popCommand {
	p := &popCommand{db: cmd.DB, proto: cmd.Proto, client: cmd.Client, rights: cmd.Rights}
	if once := cmd.ResolveOnce(); once != nil {
		p.once = [][]byte{cmd.Args[0], once.Token, once.TTL}
		p.token = clientTokenUnchecked
		cmd = once.Inner
	}
	pop, args := cmd.Resolve(), cmd.Args
	p.args = args
	if pop.Group == spec.GroupSortedSet {
		p.typ = sortedSetType
	}
	timeout := args[len(args)-1]
	switch pop.Name {
	case "blmove", "brpoplpush": // name source destination ... timeout
		p.moves = true
		p.keys = args[1:2]
	case "blmpop", "bzmpop": // name timeout numkeys key [key ...] options
		numKeys, _ := strconv.Atoi(string(args[2]))
		timeout = args[1]
		p.keys = args[3 : 3+numKeys]
	default: // name key [key ...] timeout
		p.keys = args[1 : len(args)-1]
	}
	p.timeout, _ = engine.ParseTimeout(timeout)
	return p
}

// queueKey identifies the i-th key of the command.
func (p *popCommand) queueKey(i int) queueKey {
	return queueKey{db: p.db, typ: p.typ, name: string(p.keys[i])}
}

// destination identifies the list that a command with p.moves pushes to.
func (p *popCommand) destination() queueKey {
	return queueKey{db: p.db, typ: listType, name: string(p.args[2])}
}

// command returns args as a command of p's client, with the ONCE prefix if p has a token.
func (p *popCommand) command(args [][]byte) engine.Command {
	if p.once != nil {
		args = slices.Concat(p.once, args)
	}
	return engine.Command{DB: p.db, Proto: p.proto, Args: args, Client: p.client, Rights: p.rights}
}

// transaction returns a command that runs cmds atomically and replies with an array of their replies.
func (p *popCommand) transaction(cmds ...engine.Command) engine.Command {
	return engine.Command{DB: p.db, Proto: p.proto, Client: p.client, Txn: &engine.Txn{Cmds: cmds}}
}

// commandForKey returns the command restricted to one of its keys, so that it cannot take an element
// of another key ahead of an older waiter.
//
// A move is preceded by LLEN of its source. A wrong type of the source means that the client keeps
// waiting, whereas a wrong type of the destination is an error, and the move replies alike to both.
func (p *popCommand) commandForKey(key queueKey) engine.Command {
	name := []byte(key.name)
	switch {
	case p.moves:
		return p.transaction(key.lengthCommand(), p.command(p.args))
	case len(p.keys) == len(p.args)-2: // name key [key ...] timeout
		return p.command([][]byte{p.args[0], name, p.args[len(p.args)-1]})
	default: // name timeout numkeys key [key ...] options
		options := p.args[3+len(p.keys):]
		return p.command(append([][]byte{p.args[0], p.args[1], []byte("1"), name}, options...))
	}
}

// lengthCommands returns a command for each key that counts its elements.
func (p *popCommand) lengthCommands() []engine.Command {
	cmds := make([]engine.Command, len(p.keys))
	for i := range p.keys {
		cmds[i] = p.queueKey(i).lengthCommand()
	}
	return cmds
}

// syntaxChecker validates the arguments of a pop by running it on an engine without data. This
// yields exactly the engine's error replies without a second parser.
type syntaxChecker struct {
	mu    sync.Mutex
	empty *engine.Engine
}

// check returns the error reply for invalid arguments, or nil.
func (s *syntaxChecker) check(cmd engine.Command) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out engine.Replies
	cmd.Rights = "" // the empty engine has no users
	s.empty.Apply(engine.Stamp{}, []engine.Command{cmd}, &out)
	if isError(out.Buf) {
		return out.Buf
	}
	return nil
}
