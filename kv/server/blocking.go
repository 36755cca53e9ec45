package server

import (
	"bytes"
	"context"
	"strconv"
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// A blocking command such as BLPOP goes into the log like others, where it pops what there is
// or does nothing. Its client waits, see Waiters, until there may be something to pop.

// blockingCall is a blocking command with its parts.
type blockingCall struct {
	db, proto uint8
	client    uint64 // engine.Command.Client
	rights    string // engine.Command.Rights
	sorted    bool   // pops from sorted sets, not from lists
	moves     bool   // pushes the element to another list

	once  [][]byte // ONCE token ms, if that precedes the command
	args  [][]byte // the command
	keys  [][]byte // that it pops from
	limit time.Duration

	again    bool      // there may be a reply under the token
	ownToken bool      // the token is of Waiters, not of the client
	lost     time.Time // since when an attempt has an unknown outcome; zero: none has
}

var onceCommand = spec.Named("once")

// blockingPart returns the blocking command in args, which ONCE may precede; nil if there is
// none.
func blockingPart(cmd *spec.Command, args [][]byte) (inner *spec.Command, once, rest [][]byte) {
	if cmd == onceCommand {
		once, args = args[:3], args[3:]
		if cmd = spec.Find(args); cmd == nil || !cmd.ArityOK(len(args)) {
			return nil, nil, nil
		}
	}
	if !cmd.Is(spec.Blocking) || cmd.Group != "list" && cmd.Group != "sorted-set" {
		return nil, nil, nil
	}
	return cmd, once, args
}

// newBlockingCall takes a blocking command apart, whose arguments are valid. It returns nil for
// another command.
func newBlockingCall(whole engine.Command) *blockingCall {
	cmd, once, args := blockingPart(whole.Resolve(), whole.Args)
	if cmd == nil {
		return nil
	}
	b := &blockingCall{
		db: whole.DB, proto: whole.Proto, client: whole.Client, rights: whole.Rights, sorted: cmd.Group == "sorted-set",
		once: once, args: args, again: once != nil,
	}
	timeout := args[len(args)-1]
	switch cmd.Name {
	case "blmove", "brpoplpush":
		b.moves, b.keys = true, args[1:2]
	case "blmpop", "bzmpop":
		n, _ := strconv.Atoi(string(args[2]))
		timeout, b.keys = args[1], args[3:3+n]
	default:
		b.keys = args[1 : len(args)-1]
	}
	b.limit, _ = engine.ParseTimeout(timeout)
	return b
}

// command returns a command for the store.
func (b *blockingCall) command(args [][]byte) engine.Command {
	if b.once != nil {
		args = append(b.once[:3:3], args...)
	}
	return engine.Command{DB: b.db, Proto: b.proto, Args: args, Client: b.client, Rights: b.rights}
}

// forKey returns the command for one of its keys. Where an error may be about the other list,
// the length of this one precedes.
func (b *blockingCall) forKey(key string) engine.Command {
	k, last := []byte(key), len(b.args)-1
	switch {
	case b.moves:
		length := waitKey{b.db, b.sorted, key}
		return engine.Command{DB: b.db, Proto: b.proto, Client: b.client, Txn: &engine.Txn{
			Cmds: []engine.Command{length.lengthOf(), b.command(b.args)},
		}}
	case len(b.keys) == last-1: // command key [key ...] timeout
		return b.command([][]byte{b.args[0], k, b.args[last]})
	}
	return b.command(append([][]byte{b.args[0], b.args[1], []byte("1"), k}, b.args[3+len(b.keys):]...))
}

// syntaxChecker finds errors in the arguments of blocking commands by running them on no data.
type syntaxChecker struct {
	sync.Mutex
	empty *engine.Engine
}

// check returns the error reply to a command with wrong arguments, or nil.
func (s *syntaxChecker) check(cmd engine.Command) []byte {
	s.Lock()
	defer s.Unlock()
	var out engine.Replies
	cmd.Rights = "" // the empty engine has no users
	s.empty.Apply(engine.Stamp{}, []engine.Command{cmd}, &out)
	if out.Buf[0] == '-' {
		return out.Buf
	}
	return nil
}

// block runs a blocking command, which ONCE may precede.
func (c *conn) block(cmd *command, args [][]byte) {
	c.flush()
	start := time.Now()
	c.awaitPause(true)
	call := engine.Command{DB: c.DB, Proto: c.Proto, Args: args, Spec: cmd.Command, Client: c.tracker.NoLoop(), Rights: c.commandRights(cmd.Command, args)}
	reply, waited := c.srv.waiters.Pop(c.ctx, call, start, &blockedClient{c})
	c.endBlocking(cmd, args, reply, start, waited)
}

// endBlocking replies to a blocking command and counts it, without the time that it waited.
func (c *conn) endBlocking(cmd *command, args [][]byte, reply []byte, start time.Time, waited time.Duration) {
	c.Out = append(c.Out, reply...)
	if len(reply) > 0 && reply[0] == '-' {
		cmd.failed.Add(1)
		c.srv.stats.countError(string(reply[1:]))
	}
	took := time.Since(start) - waited
	cmd.ran(took)
	c.noteSlow(cmd, args, start, took, 0)
	c.srv.stats.commands.Add(1)
}

// Sleeper is a client that waits.
type Sleeper interface {
	// Sleep returns after Wake, after limit, unless that is 0, and at once if over returns true.
	// gone reports that the client has left. An error is the reply, unless there is another one.
	Sleep(limit time.Duration, over func() bool) (gone bool, err error)
	// Wake must not block. It may be called before and after Sleep.
	Wake()
	// Number returns a number that is higher for later connections.
	Number() int64
}

// Pop runs a blocking command that began at start: it pops what there is, or waits for an
// element. It returns the reply, nil if the client has left, and how long that waited.
func (ws *Waiters) Pop(ctx context.Context, cmd engine.Command, start time.Time, client Sleeper) (reply []byte, waited time.Duration) {
	if text := ws.syntax.check(cmd); text != nil {
		return text, 0
	}
	done := make(chan []byte, 1)
	w := &waiter{blockingCall: newBlockingCall(cmd), since: start, number: client.Number(), end: func(reply []byte) {
		done <- reply
		client.Wake()
	}}
	ws.add(w) // before the look at the keys, or what comes after it may be missed
	settled := ws.look(ctx, w)
	if len(done) > 0 {
		return <-done, 0
	}
	limit := w.limit
	if limit > 0 {
		limit = max(limit-time.Since(start), 1)
	}
	began := time.Now()
	gone, err := client.Sleep(limit, func() bool { return len(done) > 0 })
	waited = time.Since(began)
	ws.leave(w, gone)
	reply = <-done
	if reply != nil || gone {
		return reply, waited
	}
	if !w.lost.IsZero() || err == nil && (!settled || w.again) {
		reply = ws.lastLook(ctx, w.blockingCall)
	}
	switch {
	case reply != nil:
	case err != nil:
		reply = resp.AppendError(nil, errorText(err))
	default:
		null := resp.Writer{Proto: w.proto}
		null.NullArray() // also of BLMOVE, as in Redis
		reply = null.Out
	}
	return reply, waited
}

// errorReply returns the reply for an error of the store. That nothing was applied is true of the
// last attempt only.
func (b *blockingCall) errorReply(err error) []byte {
	if !b.lost.IsZero() {
		err = replica.ErrUncertain
	}
	return resp.AppendError(nil, errorText(err))
}

// lastLook pops an element that the leader has for a command whose time is over. It returns nil
// if there is none.
func (ws *Waiters) lastLook(ctx context.Context, b *blockingCall) []byte {
	a := attempt{waiter: &waiter{blockingCall: b}, cmd: b.command(b.args), settles: b.unknown()}
	var out engine.Replies
	if a.settles {
		a.cmd = b.settleToken()
	} else if !b.again {
		if err := ws.store.Do(ctx, b.lengths(), &out); err != nil {
			return resp.AppendError(nil, errorText(err))
		}
		if _, n := firstLength(&out); n == 0 {
			return nil
		}
		out.Reset()
	}
	if err := ws.Do(ctx, []engine.Command{a.cmd}, &out); err != nil {
		return b.errorReply(err)
	}
	if reply := a.outcome(out.Buf); !b.usedUp(reply) && !bytes.HasPrefix(reply, []byte("-WRONGTYPE ")) {
		return reply
	}
	return nil
}
