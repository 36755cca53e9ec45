package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/replica/fsm"
)

// Commands of all nodes wait at the leader, in one queue for each key: so they are served in the
// order in which they came, in the entry of the push. The client's node sends its command with a
// token of ONCE: if the connection breaks, it may have an element by then, and the command
// is safe to send again, to the next leader or through the log.

// atLeader is the part of Waiters that sends commands to the leader and receives them there.
type atLeader struct {
	guests      map[string]*waiter     // of other nodes, by token
	remoteNodes map[string]*remoteNode // of the guests, by name
	away        int                    // commands that wait at the leader
	oldLeader   bool                   // the leader's version does not let them wait
	stay        bool                   // some wait here that could not go to the leader
	later       bool                   // goToLeader will run again
}

const (
	maxAway     = 3000                  // fewer than the requests that a connection can have
	awayRetry   = 20 * time.Millisecond // between attempts of commands that cannot wait at the leader
	tokenTime   = time.Minute           // for which the log remembers who has an element
	tokenMargin = tokenTime / 2
)

// Questions to the leader's server begin with one of these.
const (
	askToWait  = 'w' // then: milliseconds since the beginning, the command. The answer is the reply, empty if the client has to ask again
	askToLeave = 'l' // then: the token. The answer is that of the other question
)

// outcomeUnknown is the answer for a command that may have an element.
var outcomeUnknown = []byte{'?'}

// tokens makes tokens that no other process makes.
type tokens struct {
	process string
	number  atomic.Uint64
}

func (t *tokens) init() { t.process = "pingd.wait." + rand.Text() + "." }

// once returns the first words of ONCE with a new token.
func (t *tokens) once() [][]byte {
	token := strconv.AppendUint([]byte(t.process), t.number.Add(1), 36)
	return [][]byte{[]byte("ONCE"), token, strconv.AppendInt(nil, tokenTime.Milliseconds(), 10)}
}

// waitAtLeader lets w wait at the leader; false if it has to wait here for now.
func (ws *Waiters) waitAtLeader(w *waiter) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.send(w)
}

// send is waitAtLeader. ws is locked.
func (ws *Waiters) send(w *waiter) bool {
	if w.gone || w.away {
		return true
	}
	if !w.trying && !ws.oldLeader && ws.away < maxAway {
		if w.once == nil {
			w.once, w.ownToken = ws.tokens.once(), true
		}
		if ws.store.AskLeader(w.question(), func(answer []byte, err error) { ws.back(w, answer, err) }) == nil {
			w.trying, w.away = true, true
			ws.away++
			ws.count.Add(-1)
			return true
		}
	}
	ws.goLater()
	return false
}

func (w *waiter) question() []byte {
	q := binary.AppendUvarint([]byte{askToWait}, uint64(max(0, time.Since(w.since).Milliseconds())))
	cmd := w.command(w.args)
	cmd.Client = 0 // of this process
	return fsm.AppendCommands(q, []engine.Command{cmd})
}

// back is called with the leader's answer to the question of w, or when there will be none.
func (ws *Waiters) back(w *waiter, answer []byte, err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.trying, w.away = false, false
	ws.away--
	ws.count.Add(1)
	unknown := bytes.Equal(answer, outcomeUnknown) || errors.Is(err, replica.ErrUncertain)
	if errors.Is(err, replica.ErrLevel) {
		ws.oldLeader = true
	}
	switch {
	case len(answer) > 0 && !unknown:
		ws.remove(w, answer)
	case unknown:
		ws.askAgain(w)
	default:
		w.missed = true // this node has not looked for elements meanwhile
		ws.waitOn(w)
		ws.goLater()
	}
}

// askAgain asks the log whether a command has an element already, by its token. ws is locked.
func (ws *Waiters) askAgain(w *waiter) {
	w.again, w.trying = true, false
	if w.lost.IsZero() {
		w.lost = time.Now()
	}
	switch {
	case w.leaving: // Pop asks
		ws.remove(w, nil)
	case w.ownToken && time.Since(w.lost) > tokenMargin:
		ws.remove(w, w.errorReply(replica.ErrUncertain))
	default:
		ws.tryFirst(w)
		ws.startLater()
	}
}

// settleToken returns a command that replies with the element which was popped with the token of b,
// or pops one now. Then the token is used up, so that a former leader cannot pop with it later. The reply is an array that begins with that of the command.
func (b *blockingCall) settleToken() engine.Command {
	used := b.command([][]byte{[]byte("EXISTS"), b.keys[0]})
	used.Rights = "" // the node's own command, which the client may have no permission for
	return engine.Command{DB: b.db, Proto: b.proto, Client: b.client, Txn: &engine.Txn{Cmds: []engine.Command{b.command(b.args), used}}}
}

// usedUp reports whether reply is that of the EXISTS of settleToken, which ran before although its answer
// was lost: the token has no element, and pops none. No blocking command replies with a number.
func (b *blockingCall) usedUp(reply []byte) bool {
	return b.ownToken && len(reply) > 0 && reply[0] == ':'
}

// unknown reports whether the command may have an element of which only the log knows.
func (b *blockingCall) unknown() bool { return b.ownToken && b.again }

// goLater calls goToLeader in a while. ws is locked.
func (ws *Waiters) goLater() {
	ws.stay = true
	if !ws.oldLeader {
		ws.startLater()
	}
}

// startLater begins another round in a while. ws is locked.
func (ws *Waiters) startLater() {
	if !ws.later {
		ws.later = true
		time.AfterFunc(awayRetry, func() {
			ws.mu.Lock()
			ws.later = false
			ws.mu.Unlock()
			ws.startRound()
		})
	}
}

// goToLeader sends the commands that wait here to the leader.
func (ws *Waiters) goToLeader() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !ws.stay || ws.later || ws.oldLeader {
		return
	}
	if ws.stay = false; ws.store.IsLeader() {
		return
	}
	busy := false
	for _, q := range ws.queues {
		for el := q.clients.Front(); el != nil; el = el.Next() {
			w := el.Value.(*waiter)
			if w.guest != nil || w.trying || w.first {
				busy = busy || w.guest == nil && !w.away
				continue
			}
			if !ws.send(w) { // nor can the others
				return
			}
		}
	}
	if busy { // these go once their attempts are over
		ws.goLater()
	}
}

// callBack ends the wait of w at the leader, which then answers its question. If the connection has
// ended, that ends the question too. ws is locked.
func (ws *Waiters) callBack(w *waiter) {
	ws.store.AskLeader(append([]byte{askToLeave}, w.once[1]...), func([]byte, error) {}) //nolint:errcheck // see above
}

// LeaderChanged must be called after a change of the leader.
func (ws *Waiters) LeaderChanged() {
	leads := ws.store.IsLeader()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.oldLeader = false
	if ws.stay = ws.stay || !leads; ws.stay { // clients that came while this node led wait here
		ws.startRound()
	}
	for _, w := range ws.guests {
		if !leads {
			ws.dismiss(w)
		}
	}
}

// guest is a command of another node's client that waits here.
type guest struct {
	replica.Question
	token string
	stop  func() bool // no longer ends the wait with the connection
}

// dismiss ends the wait of a guest, unless an attempt is under way. ws is locked.
func (ws *Waiters) dismiss(w *waiter) {
	if w.leaving = w.trying; !w.trying {
		ws.remove(w, nil)
	}
}

// asked answers a question of another node (replica.ServerHooks).
func (ws *Waiters) asked(q replica.Question) {
	switch {
	case len(q.Body) > 0 && q.Body[0] == askToLeave:
		ws.mu.Lock()
		w := ws.guests[string(q.Body[1:])]
		ws.mu.Unlock()
		if w != nil {
			ws.leave(w, false)
		}
	case len(q.Body) > 1 && q.Body[0] == askToWait && ws.store.IsLeader():
		if b, age := ws.readQuestion(q.Body[1:]); b != nil {
			ws.receive(q, b, time.Now().Add(-age))
			return
		}
	}
	q.Answer(nil)
}

// readQuestion returns the command of a question, nil if it is malformed.
func (ws *Waiters) readQuestion(body []byte) (b *blockingCall, age time.Duration) {
	ms, n := binary.Uvarint(body)
	if n <= 0 {
		return nil, 0
	}
	var d fsm.Decoder
	cmds, err := d.Commands(body[n:])
	if err != nil || len(cmds) != 1 || cmds[0].Resolve() != onceCommand || !onceCommand.ArityOK(len(cmds[0].Args)) {
		return nil, 0
	}
	if inner, _, _ := blockingPart(onceCommand, cmds[0].Args); inner == nil || ws.syntax.check(cmds[0]) != nil {
		return nil, 0
	}
	b = newBlockingCall(cmds[0])
	b.again = false
	return b, time.Duration(min(ms, uint64(time.Hour.Milliseconds()))) * time.Millisecond
}

// receive lets the command of another node's client wait here.
func (ws *Waiters) receive(q replica.Question, b *blockingCall, since time.Time) {
	g := &guest{Question: q, token: string(b.once[1])}
	w := &waiter{blockingCall: b, since: since, guest: g}
	w.end = func(reply []byte) {
		if ws.guests[g.token] == w {
			delete(ws.guests, g.token)
		}
		ws.removeRemoteWaiter(q)
		g.stop()
		g.Answer(reply)
	}
	ws.mu.Lock()
	if before := ws.guests[g.token]; before != nil { // its connection has ended
		ws.dismiss(before)
	}
	ws.guests[g.token] = w
	ws.addRemoteWaiter(q)
	g.stop = context.AfterFunc(q.Ctx, func() { ws.leave(w, true) })
	ws.insert(w)
	if !ws.store.IsLeader() { // LeaderChanged may have come before
		ws.dismiss(w)
		ws.mu.Unlock()
		return
	}
	ws.mu.Unlock()

	reads := w.lengths()
	var out engine.Replies
	ws.store.Engine().Read(time.Now().UnixMilli(), reads, &out)
	if i, n := firstLength(&out); n > 0 {
		ws.found(w, i, n)
	} else if n < 0 {
		ws.fail(w, bytes.Clone(out.At(i)))
	}
}
