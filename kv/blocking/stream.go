package blocking

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// streamRead is a parsed XREAD or XREADGROUP with BLOCK.
type streamRead struct {
	*engine.WaitingRead                // the keys, IDs and options; Group is nil for XREAD
	cmd                 engine.Command // with each ID "$" resolved, once the first attempt has started

	storeCtx context.Context // for attempts, which run to completion even if the client leaves
	waitCtx  context.Context // done when the wait is over
	endWait  context.CancelFunc

	// timer schedules an attempt that no event would trigger: a retry, or the moment at which CLAIM
	// can take over a pending entry. It is set with Manager.mu held, and never after stateDone.
	timer *time.Timer
}

func newStreamRead(ctx context.Context, cmd engine.Command, read *engine.WaitingRead) *streamRead {
	r := &streamRead{WaitingRead: read, cmd: cmd, storeCtx: ctx}
	r.waitCtx, r.endWait = context.WithCancel(ctx)
	return r
}

// release frees the resources of a stream read whose waiter is done.
func (r *streamRead) release() {
	r.endWait()
	if r.timer != nil {
		r.timer.Stop()
	}
}

// streamInfoCommand is an internal command. With a key, it returns the last ID of the stream. With
// a key and a group, it reports whether the group has entries to deliver.
var streamInfoCommand = []byte("PINGD.STREAM")

// startStreamRead queues a new stream read and makes its first attempt, on the client's goroutine.
// Any error of this attempt is the reply.
func (m *Manager) startStreamRead(w *waiter) {
	m.mu.Lock()
	m.enqueue(w) // before the attempt, so that no later entry is missed
	m.setState(w, stateRunning)
	m.mu.Unlock()

	var reply []byte
	err := m.resolveLastIDs(w.stream)
	if err == nil {
		reply, err = m.readStreams(w.stream)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case err != nil:
		m.finish(w, errorReply(err))
	case !resp.IsNull(reply):
		m.finish(w, reply)
	default:
		if w.stream.Claims { // the next attempt finds out when a pending entry can be claimed
			m.scheduleAttempt(w)
		}
		m.keepWaiting(w)
	}
}

// resolveLastIDs replaces each ID "$" of an XREAD by the current last ID of its stream. Otherwise
// every attempt would skip the entries that were added since the previous one.
func (m *Manager) resolveLastIDs(r *streamRead) error {
	if r.Group != nil {
		return nil
	}
	var reads []engine.Command
	var positions []int // in r.cmd.Args, which ends with the IDs
	for i, id := range r.IDs {
		if string(id) == "$" {
			reads = append(reads, engine.Command{DB: r.cmd.DB, Proto: resp.RESP2, Args: [][]byte{streamInfoCommand, r.Keys[i]}})
			positions = append(positions, len(r.cmd.Args)-len(r.IDs)+i)
		}
	}
	if len(reads) == 0 {
		return nil
	}
	var out engine.Replies
	if err := m.store.Do(r.storeCtx, reads, &out); err != nil {
		return err
	}
	r.cmd.Args = slices.Clone(r.cmd.Args)
	for i, position := range positions {
		if id, ok := resp.ParseBulkReply(out.At(i)); ok { // otherwise XREAD itself reports the error
			r.cmd.Args[position] = slices.Clone(id)
		}
	}
	return nil
}

// readStreams runs the command in the store, where it does not block.
func (m *Manager) readStreams(r *streamRead) ([]byte, error) {
	var out engine.Replies
	err := m.store.Do(r.storeCtx, []engine.Command{r.cmd}, &out)
	return out.Buf, err
}

// wakeStreamReads schedules attempts for the waiters of one stream: for every XREAD, and for the
// oldest consumer of each group or, with allConsumers, for all of them. The caller holds m.mu.
func (m *Manager) wakeStreamReads(groups map[string]*queue, allConsumers bool) {
	for group, q := range groups {
		for element := q.waiters.Front(); element != nil; element = element.Next() {
			m.scheduleAttempt(element.Value.(*waiter))
			if group != "" && !allConsumers {
				break
			}
		}
	}
}

// serveStreamRead makes the attempt of a stream read that has become due. It runs on its own
// goroutine.
func (m *Manager) serveStreamRead(w *waiter) {
	r := w.stream
	if r.Group != nil { // XREADGROUP is a write
		m.awaitPause(r.waitCtx)
	}
	m.mu.Lock()
	if w.state != stateDue { // the client has left
		m.mu.Unlock()
		return
	}
	w.deferred &^= requestAttempt // an event from now on schedules another attempt
	m.setState(w, stateRunning)
	m.mu.Unlock()

	reply, retryAfter := m.attemptStreamRead(r)

	m.mu.Lock()
	defer m.mu.Unlock()
	if reply != nil {
		m.finish(w, reply)
		return
	}
	if retryAfter > 0 {
		m.scheduleAttemptAfter(w, retryAfter)
	}
	m.keepWaiting(w)
}

// scheduleAttemptAfter sets or resets the timer of a stream read. The caller holds m.mu.
func (m *Manager) scheduleAttemptAfter(w *waiter, delay time.Duration) {
	if w.stream.timer != nil {
		w.stream.timer.Reset(delay)
		return
	}
	w.stream.timer = time.AfterFunc(delay, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.scheduleAttempt(w)
	})
}

// attemptStreamRead runs a stream read that has been woken. A nil reply means that the client keeps
// waiting. If retryAfter is positive, another attempt is needed after that time even without an event.
func (m *Manager) attemptStreamRead(r *streamRead) (reply []byte, retryAfter time.Duration) {
	if r.Group != nil {
		hasEntries, untilClaim, errReply := m.checkGroup(r)
		if r.Claims {
			retryAfter = untilClaim
		}
		if !hasEntries {
			return errReply, retryAfter
		}
	}
	reply, err := m.readStreams(r)
	switch {
	case isTemporary(err):
		return nil, retryDelay
	case err != nil:
		return errorReply(err), 0
	case resp.IsNull(reply):
		return nil, retryAfter
	case r.Group == nil && isError(reply) && !bytes.HasPrefix(reply, []byte("-NOPERM ")):
		// Another type has replaced the stream. As in Redis, XREAD keeps waiting.
		return nil, 0
	}
	return reply, 0
}

// checkGroup looks at this node's data to see whether a consumer group has entries to deliver, which
// saves a log entry for each needless wake-up. With CLAIM, a pending entry may become available after
// untilClaim. A non-nil errReply ends the wait, for example because the group no longer exists.
func (m *Manager) checkGroup(r *streamRead) (hasEntries bool, untilClaim time.Duration, errReply []byte) {
	reads := make([]engine.Command, len(r.Keys))
	for i, key := range r.Keys {
		args := [][]byte{streamInfoCommand, key, r.Group}
		if r.Claims {
			args = append(args, strconv.AppendInt(nil, r.Idle.Milliseconds(), 10))
		}
		reads[i] = engine.Command{DB: r.cmd.DB, Proto: resp.RESP2, Args: args}
	}
	untilClaim = max(r.Idle, retryDelay) // for an entry that is delivered right after this check
	out := m.readLocal(reads...)
	for i := range reads {
		n, ok := resp.ParseIntReply(out.At(i))
		switch {
		case !ok:
			return false, untilClaim, out.At(i)
		case n > 0:
			return true, untilClaim, nil
		case n < 0: // the negated number of milliseconds until a pending entry is idle enough
			untilClaim = min(untilClaim, time.Duration(-n)*time.Millisecond)
		}
	}
	return false, untilClaim, nil
}
