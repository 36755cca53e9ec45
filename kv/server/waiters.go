package server

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// Waiters are blocking commands that found nothing to pop, in a queue for each key: on the leader
// those of all nodes, on another node those that cannot wait at the leader at the moment.
//
// Do runs them directly behind a command that adds elements. For all other elements, an event of
// their key sends as many commands of its queue, oldest first, to the store; those that come too
// late keep their places. One goroutine, Run, does so for all keys: what becomes ready meanwhile
// is its next round. Waiters are safe for concurrent use.
type Waiters struct {
	store  WaitStore
	pause  *pause
	syntax syntaxChecker
	tokens tokens
	wake   chan struct{} // of capacity 1
	count  atomic.Int64  // of commands that wait here, not at the leader

	mu     sync.Mutex
	queues map[waitKey]*waitQueue
	ready  []*waitQueue // to look at in the next round
	first  []*waiter    // whose first attempt belongs to the next round
	ended  bool         // there are no more rounds
	atLeader
}

// WaitStore is the part of Store that Waiters use.
type WaitStore interface {
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	Engine() *engine.Engine
	IsLeader() bool
	// AskLeader sends a question to the server of the leader.
	AskLeader(question []byte, then func(answer []byte, err error)) error
	// SetServer sets the functions that the leader calls for the servers of other nodes.
	SetServer(replica.ServerHooks)
}

// NewWaiters returns Waiters for the clients of a store's node. The caller passes them the events
// of its engine, with Changed and Restored, and calls Run.
func NewWaiters(store WaitStore) *Waiters {
	ws := &Waiters{
		store: store, pause: &pause{}, wake: make(chan struct{}, 1),
		queues: map[waitKey]*waitQueue{}, atLeader: atLeader{guests: map[string]*waiter{}, remoteNodes: map[string]*remoteNode{}},
	}
	ws.syntax.empty = engine.New(engine.Options{})
	ws.tokens.init()
	store.SetServer(replica.ServerHooks{Asked: ws.asked, Behind: ws.behind})
	return ws
}

// waitKey names a queue. A list and a sorted set of the same name have different ones, so a key
// of the wrong type wakes no client.
type waitKey struct {
	db     uint8
	sorted bool
	key    string
}

// lengthOf returns the command that counts the elements. Its reply is an error if the key has
// another type.
func (k *waitKey) lengthOf() engine.Command {
	name := "LLEN"
	if k.sorted {
		name = "ZCARD"
	}
	return engine.Command{DB: k.db, Proto: resp.RESP2, Args: [][]byte{[]byte(name), []byte(k.key)}}
}

// waitQueue has the clients that wait for a key, oldest first.
type waitQueue struct {
	waitKey
	clients list.List // of *waiter
	ready   bool      // is in Waiters.ready
	atLeast int       // elements that the leader had, which this node may not have seen yet
}

// waiter is a blocking command that waits.
type waiter struct {
	*blockingCall
	places []position
	since  time.Time          // when the client began to wait
	end    func(reply []byte) // called once, with nil if there is no reply; it must not block
	guest  *guest             // nil: the client is of this node
	number int64              // of the connection

	// Protected by Waiters.mu:
	trying  bool // its command is on the way to the store, or waits at the leader
	away    bool // it waits at the leader
	first   bool // an element was found when the command arrived: it must be tried once
	listed  bool // is in Waiters.first
	missed  bool // another of its keys was ready while it was tried
	leaving bool // leave waits for the end of the attempt
	gone    bool // has left
}

type position struct {
	queue *waitQueue
	at    *list.Element
}

// attempt is a command on its way to the store.
type attempt struct {
	*waiter
	cmd   engine.Command
	queue *waitQueue // nil for the first attempt, which is for all keys
	at    int        // its position among the commands of handOver

	settles bool // the token, see settleToken
}

// add queues a command behind those that have waited longer for the same keys.
func (ws *Waiters) add(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.insert(w)
}

// insert is add. ws is locked.
func (ws *Waiters) insert(w *waiter) {
	ws.count.Add(1)
	w.places = make([]position, 0, len(w.keys))
	for _, key := range w.keys {
		k := waitKey{w.db, w.sorted, string(key)}
		q := ws.queues[k]
		if q == nil {
			q = &waitQueue{waitKey: k}
			ws.queues[k] = q
		}
		before := q.clients.Back()
		for before != nil && w.precedes(before.Value.(*waiter)) {
			before = before.Prev()
		}
		if before != nil && before.Value == w { // the command names the key twice
			continue
		}
		p := position{queue: q}
		if before == nil {
			p.at = q.clients.PushFront(w)
		} else {
			p.at = q.clients.InsertAfter(w, before)
		}
		w.places = append(w.places, p)
	}
}

// sameTime is how much later a command may begin that has arrived with another one: connections that
// have input at the same time are served last one first by the runtime.
const sameTime = 200 * time.Microsecond

// precedes reports whether w is served before another one: it has waited longer, or has arrived
// at the same time on an older connection.
func (w *waiter) precedes(other *waiter) bool {
	later := other.since.Sub(w.since)
	if later.Abs() < sameTime && w.guest == nil && other.guest == nil {
		return w.number < other.number
	}
	return later > 0
}

// remove takes w out of its queues and ends it. ws is locked.
func (ws *Waiters) remove(w *waiter, reply []byte) {
	for _, p := range w.places {
		if p.queue.clients.Remove(p.at); p.queue.clients.Len() == 0 {
			delete(ws.queues, p.queue.waitKey)
		}
	}
	w.gone = true
	ws.count.Add(-1)
	w.end(reply)
}

// look has elements popped for w that are there already. It returns true if it has asked the
// leader: this node may not have seen the latest ones, or lead no more.
func (ws *Waiters) look(ctx context.Context, w *waiter) (settled bool) {
	reads := w.lengths()
	var out engine.Replies
	ws.store.Engine().Read(time.Now().UnixMilli(), reads, &out)
	if i, n := firstLength(&out); (n != 0 || w.again) && ws.tryAtOnce(ctx, w, i, n) {
		return false
	}
	if ws.store.IsLeader() || ws.waitAtLeader(w) {
		return false
	}
	out.Reset()
	if err := ws.store.Do(ctx, reads, &out); err != nil {
		ws.fail(w, resp.AppendError(nil, errorText(err)))
		return false // w goes on waiting if it is being tried
	}
	if i, n := firstLength(&out); n < 0 {
		ws.fail(w, bytes.Clone(out.At(i)))
	} else if n > 0 {
		ws.found(w, i, n)
	}
	return true
}

// lengths returns the commands that count the elements of the keys.
func (b *blockingCall) lengths() []engine.Command {
	reads := make([]engine.Command, len(b.keys))
	for i, key := range b.keys {
		k := waitKey{b.db, b.sorted, string(key)}
		reads[i] = k.lengthOf()
	}
	return reads
}

// firstLength returns the first of several lengths that is not 0, and -1 for one that is an error.
func firstLength(lengths *engine.Replies) (i, n int) {
	for i := range lengths.Ends {
		if n, ok := resp.ParseIntReply(lengths.At(i)); !ok {
			return i, -1
		} else if n > 0 {
			return i, int(n)
		}
	}
	return 0, 0
}

// tryAtOnce runs the command of a client that has just come, unless others wait for the same
// keys: they are served before it.
func (ws *Waiters) tryAtOnce(ctx context.Context, w *waiter, i, n int) (served bool) {
	ws.mu.Lock()
	free := !w.trying && !w.gone
	for _, p := range w.places {
		free = free && (p.queue.clients.Front() == p.at || w.again)
	}
	w.trying = w.trying || free
	ws.mu.Unlock()
	if !free {
		if n > 0 {
			ws.found(w, i, n)
		}
		return n > 0
	}
	var out engine.Replies
	a := attempt{waiter: w, cmd: w.command(w.args)}
	if err := ws.Do(ctx, []engine.Command{a.cmd}, &out); err != nil {
		ws.failed(&a, err)
		return true
	}
	return ws.settle(&a, out.Buf)
}

// found tries w, and before it n of the clients that wait for key i: the leader has n elements.
func (ws *Waiters) found(w *waiter, i, n int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.gone {
		return
	}
	q := ws.queues[waitKey{w.db, w.sorted, string(w.keys[i])}]
	q.atLeast = max(q.atLeast, n)
	ws.setReady(q)
	ws.tryFirst(w)
}

// tryFirst tries w in the next round, for all its keys. ws is locked.
func (ws *Waiters) tryFirst(w *waiter) {
	w.first = true
	if !w.listed {
		w.listed = true
		ws.first = append(ws.first, w)
	}
}

// fail ends the wait of w with an error, unless an attempt is under way or may have popped an
// element.
func (ws *Waiters) fail(w *waiter, reply []byte) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !w.gone && !w.trying && w.lost.IsZero() {
		ws.remove(w, reply)
	}
}

// leave ends w once an attempt that is under way has an outcome. With now set, it does not wait
// for one that has yet to begin.
func (ws *Waiters) leave(w *waiter, now bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case w.gone:
	case w.away:
		w.leaving = true
		ws.callBack(w)
	case w.trying, w.first && !now && !ws.ended:
		w.leaving = true
	default:
		ws.remove(w, nil)
	}
}

// Changed wakes clients after the events of a log entry, on the goroutine that applies it.
func (ws *Waiters) Changed(events []engine.Event) {
	if ws.count.Load() == 0 {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i := range events {
		e := &events[i]
		if e.Key == nil {
			ws.allReady()
			return
		}
		if e.Class == engine.ClassList || e.Class == engine.ClassGeneric { // such as rename_to
			ws.keyChanged(e, false)
		}
		if e.Class == engine.ClassZSet || e.Class == engine.ClassGeneric {
			ws.keyChanged(e, true)
		}
	}
	if slices.ContainsFunc(ws.ready, func(q *waitQueue) bool { return q.ready }) {
		ws.startRound()
	}
}

// keyChanged looks at a key in the next round, if a client waits for it and it is still there.
// ws is locked.
func (ws *Waiters) keyChanged(e *engine.Event, sorted bool) {
	q := ws.queues[waitKey{e.DB, sorted, string(e.Key)}]
	switch {
	case q == nil:
	case e.Name != "del":
		ws.markReady(q)
	case q.atLeast == 0:
		q.ready = false
	}
}

// Restored wakes clients after a snapshot has replaced all data.
func (ws *Waiters) Restored() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.allReady()
}

// allReady looks at all keys. ws is locked.
func (ws *Waiters) allReady() {
	for _, q := range ws.queues {
		ws.setReady(q)
	}
}

// setReady looks at the key of q in the next round, and starts that. ws is locked.
func (ws *Waiters) setReady(q *waitQueue) {
	ws.markReady(q)
	ws.startRound()
}

// markReady looks at the key of q in the next round. ws is locked.
func (ws *Waiters) markReady(q *waitQueue) {
	if !q.ready {
		q.ready = true
		ws.ready = append(ws.ready, q)
	}
}

// startRound makes Run begin another round.
func (ws *Waiters) startRound() {
	select {
	case ws.wake <- struct{}{}:
	default:
	}
}

// retryWait is the time between two attempts without a leader.
const retryWait = 100 * time.Millisecond

// Run tries the commands of clients whose keys are ready, until ctx ends. Clients that still wait
// then are not tried again, and can leave.
func (ws *Waiters) Run(ctx context.Context) {
	defer ws.endRounds()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ws.wake:
		}
		ws.pause.wait(ctx, true)
		ws.probeRemoteNodes(func() bool { return slices.ContainsFunc(ws.ready, func(q *waitQueue) bool { return q.ready }) })
		list := ws.next()
		if len(list) > 0 && ws.try(ctx, list) != nil {
			t := time.NewTimer(retryWait)
			select {
			case <-ctx.Done():
			case <-t.C:
			}
			t.Stop()
		}
		ws.goToLeader()
	}
}

// endRounds lets those leave that would have been tried before.
func (ws *Waiters) endRounds() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.ended = true
	for _, w := range ws.first {
		if w.leaving && !w.gone && !w.trying {
			ws.remove(w, nil)
		}
	}
}

// next returns the commands of a round.
func (ws *Waiters) next() (list []attempt) {
	ws.mu.Lock()
	ready := slices.DeleteFunc(ws.ready, func(q *waitQueue) bool { return !q.ready })
	ws.ready = nil
	reads := make([]engine.Command, len(ready))
	for i, q := range ready {
		q.ready = false
		reads[i] = q.lengthOf()
	}
	ws.mu.Unlock()
	// An event from here on makes its key ready again.
	var lengths engine.Replies
	ws.store.Engine().Read(time.Now().UnixMilli(), reads, &lengths)

	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i, q := range ready {
		n, _ := resp.ParseIntReply(lengths.At(i))
		n = max(n, int64(q.atLeast))
		q.atLeast = 0
		list = ws.takers(list, q, int(n))
	}
	return append(list, ws.firstAttempts()...)
}

// takers appends the commands of the clients that get the n elements of a key, oldest first, and
// of those that wait for what these move on. ws is locked.
func (ws *Waiters) takers(all []attempt, q *waitQueue, n int) []attempt {
	type supply struct {
		*waitQueue
		n int
	}
	supplies := []supply{{q, n}}
	for i := 0; i < len(supplies); i++ {
		q, n := supplies[i].waitQueue, supplies[i].n
		for el, after := q.clients.Front(), (*list.Element)(nil); el != nil && n > 0; el = after {
			after = el.Next()
			w := el.Value.(*waiter)
			if w.trying {
				w.missed = true
				continue
			}
			if w.guest != nil && !w.guest.Alive() {
				ws.remove(w, nil)
				continue
			}
			if len(all) >= maxBatch {
				q.atLeast = n
				ws.setReady(q)
				break
			}
			w.trying = true
			all = append(all, attempt{waiter: w, cmd: w.forKey(q.key), queue: q})
			if !w.moves {
				n--
				continue
			}
			to := waitKey{w.db, false, string(w.args[2])}
			if ws.hasOtherType(&to) { // the command fails, and leaves the element to the next client
				continue
			}
			n--
			if next := ws.queues[to]; next != nil {
				supplies = append(supplies, supply{next, 1})
			}
		}
	}
	return all
}

// hasOtherType reports whether this node knows a value of another type under the key.
func (ws *Waiters) hasOtherType(k *waitKey) bool {
	var length engine.Replies
	ws.store.Engine().Read(time.Now().UnixMilli(), []engine.Command{k.lengthOf()}, &length)
	return length.Buf[0] == '-'
}

// firstAttempts returns the commands for several keys that were found to have an element when
// they arrived. ws is locked.
func (ws *Waiters) firstAttempts() (list []attempt) {
	var later []*waiter
	for _, w := range ws.first {
		w.listed = false
		switch {
		case w.gone || !w.first:
		case w.trying: // for one of its keys
			w.listed = true
			later = append(later, w)
		default:
			w.trying = true
			a := attempt{waiter: w, cmd: w.command(w.args), settles: w.unknown()}
			if a.settles {
				a.cmd = w.settleToken()
			}
			list = append(list, a)
		}
	}
	ws.first = later
	return list
}

// try runs a round. An error means that there is no leader, and that nothing has happened.
func (ws *Waiters) try(ctx context.Context, list []attempt) error {
	cmds := make([]engine.Command, len(list))
	for i := range list {
		cmds[i] = list[i].cmd
	}
	var out engine.Replies
	err := ws.store.Do(ctx, cmds, &out)
	switch {
	case err == nil && out.Len() == len(list):
		for i := range list {
			ws.settle(&list[i], out.At(i))
		}
	case errors.Is(err, replica.ErrNoLeader), errors.Is(err, replica.ErrOverload):
		for i := range list {
			ws.postpone(&list[i], err)
		}
		return err
	case err != nil && len(list) > 1 && !errors.Is(err, replica.ErrUncertain):
		for i := range list { // the error may be about one of them
			ws.try(ctx, list[i:i+1]) //nolint:errcheck // tried again like the others
		}
	default:
		if err == nil {
			err = errFewReplies
		}
		for i := range list {
			ws.failed(&list[i], err)
		}
	}
	return nil
}

// failed ends an attempt with an error of the store, and the wait unless a token makes it safe to
// try again.
func (ws *Waiters) failed(a *attempt, err error) {
	unknown := errors.Is(err, replica.ErrUncertain) || errors.Is(err, errFewReplies)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case a.guest != nil && unknown: // its own node tries again
		ws.remove(a.waiter, outcomeUnknown)
	case a.guest != nil:
		ws.remove(a.waiter, nil)
	case a.ownToken && (unknown || a.again):
		ws.askAgain(a.waiter)
		if a.queue != nil { // in a while, or a store that refuses commands would be asked all the time
			ws.markReady(a.queue)
		}
		return
	default:
		ws.remove(a.waiter, a.errorReply(err))
	}
	if a.queue != nil { // the element may still be there
		ws.setReady(a.queue)
	}
}

// postpone ends an attempt that did not happen. A client that has just sent the command gets
// the error, as from any other command; one that waited before goes on waiting.
func (ws *Waiters) postpone(a *attempt, err error) {
	ws.mu.Lock()
	first := a.first
	if !first {
		if a.queue != nil {
			a.queue.atLeast = max(a.queue.atLeast, 1)
			ws.setReady(a.queue)
		}
		ws.waitOn(a.waiter)
	}
	ws.mu.Unlock()
	if first {
		ws.failed(a, err)
	}
}

// settle ends an attempt with the reply of the store, and reports whether that ends the wait.
func (ws *Waiters) settle(a *attempt, reply []byte) bool {
	reply = a.outcome(reply)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	usedUp := a.usedUp(reply)
	if reply != nil && !usedUp {
		ws.remove(a.waiter, bytes.Clone(reply))
		if a.queue != nil && (reply[0] == '-' || a.again) { // the element may still be there
			ws.setReady(a.queue)
		}
		return true
	}
	a.missed = a.missed || usedUp            // the command has not looked at its keys
	if usedUp || a.queue == nil && a.again { // the token has no element
		a.again, a.lost = false, time.Time{}
		if usedUp || a.settles {
			a.once, a.ownToken = nil, false
		}
		ws.goLater()
	}
	if a.queue == nil || len(a.keys) == 1 && !a.unknown() {
		a.first = false
	}
	ws.waitOn(a.waiter)
	return a.gone
}

// waitOn ends an attempt that found nothing, or did not happen. ws is locked.
func (ws *Waiters) waitOn(w *waiter) {
	w.trying = false
	switch {
	case w.leaving && (!w.first || ws.ended):
		ws.remove(w, nil)
	case w.missed, w.first:
		w.missed = false
		for _, p := range w.places {
			ws.setReady(p.queue)
		}
	}
}

// outcome returns the reply for the client, nil if it has to wait on.
func (a *attempt) outcome(reply []byte) []byte {
	if a.settles {
		both, _ := resp.ArrayBody(reply)
		reply = both[:resp.Skip(both)]
	}
	if a.queue != nil && a.moves { // the reply to LLEN precedes
		if both, ok := resp.ArrayBody(reply); ok {
			if both[0] == '-' { // the key has another type
				return nil
			}
			reply = both[resp.Skip(both):]
		}
	} else if a.queue != nil && bytes.HasPrefix(reply, []byte("-WRONGTYPE ")) {
		return nil
	}
	if resp.IsNull(reply) {
		return nil
	}
	return reply
}

// Waiting returns how many commands wait here: on the leader those of all nodes.
func (s *Server) Waiting() int { return int(s.waiters.count.Load()) }
