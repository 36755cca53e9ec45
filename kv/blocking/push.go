package blocking

import (
	"context"
	"errors"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/spec"
)

// DoAndServe runs cmds like Store.Do, and also serves the pops that wait for the elements that cmds
// add. Each pop runs directly after the command that adds its element, in the same log entry, so no
// other client can see the element. Only the replies to cmds are appended to out.
func (m *Manager) DoAndServe(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if m.numPops.Load() == 0 {
		return m.store.Do(ctx, cmds, out)
	}
	batch, attempts := m.insertAttempts(cmds)
	if len(attempts) == 0 {
		return m.store.Do(ctx, cmds, out)
	}
	replies := engine.Replies{Limit: out.Limit, ReadLimit: out.ReadLimit}
	err := m.store.Do(ctx, batch, &replies)
	if err == nil && replies.Len() != len(batch) {
		err = errMissingReplies
	}
	if err != nil {
		m.failInsertedAttempts(attempts, err)
		if errors.Is(err, replica.ErrLevel) {
			// The cluster's log format version may be too low only for the inserted commands.
			return m.store.Do(ctx, cmds, out)
		}
		return err
	}
	out.Cut = out.Cut || replies.Cut // the store stopped reads whose replies exceeded ReadLimit
	// Pass the reply to each inserted attempt to its waiter, and the other replies to the caller.
	for i := range batch {
		if len(attempts) > 0 && attempts[0].batchIndex == i {
			m.completeAttempt(&attempts[0], replies.At(i))
			attempts = attempts[1:]
			continue
		}
		out.Buf = append(out.Buf, replies.At(i)...)
		out.End()
	}
	return nil
}

// serveAfterForwarded is the counterpart of DoAndServe for commands that another node has forwarded
// to the leader (see replica.ServerHooks). It returns the pops to append to the same log entry, and
// a function that takes their replies.
func (m *Manager) serveAfterForwarded(forwarded []engine.Command) (pops []engine.Command, done func(*engine.Replies, error)) {
	if m.numPops.Load() == 0 {
		return nil, nil
	}
	_, attempts := m.insertAttempts(forwarded)
	return commandsOf(attempts), func(out *engine.Replies, err error) {
		if err == nil && out.Len() != len(attempts) {
			err = errMissingReplies
		}
		if err != nil {
			m.failInsertedAttempts(attempts, err)
			return
		}
		for i := range attempts {
			m.completeAttempt(&attempts[i], out.At(i))
		}
	}
}

// insertAttempts starts an attempt for each waiter that gets an element from cmds. It returns the
// attempts and a copy of cmds with their commands inserted, or nil for both if there are none.
func (m *Manager) insertAttempts(cmds []engine.Command) (batch []engine.Command, attempts []attempt) {
	// First find out which nodes with waiters still respond, so that no element is popped for a
	// client of a dead node.
	m.probeRemoteNodes(func() bool { return m.addsAwaitedElement(cmds) })
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range cmds {
		firstNew := len(attempts)
		forEachPush(&cmds[i], func(key queueKey, elements int) {
			if q := m.popQueues[key]; q != nil {
				attempts = m.startAttempts(attempts, q, elements)
			}
		})
		if len(attempts) == 0 {
			continue
		}
		if batch == nil {
			batch = append(make([]engine.Command, 0, len(cmds)+len(attempts)), cmds[:i]...)
		}
		batch = append(batch, cmds[i])
		for j := firstNew; j < len(attempts); j++ {
			attempts[j].batchIndex = len(batch)
			batch = append(batch, attempts[j].cmd)
		}
	}
	return batch, attempts
}

// failInsertedAttempts ends attempts whose batch has failed. If the batch was certainly not applied,
// the error concerns only the client that pushed, and the waiters keep waiting.
func (m *Manager) failInsertedAttempts(attempts []attempt, err error) {
	if isUnknownOutcome(err) {
		for i := range attempts {
			m.failAttempt(&attempts[i], err)
		}
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range attempts {
		m.keepWaiting(attempts[i].waiter)
	}
}

// addsAwaitedElement reports whether one of cmds may add an element that a pop is waiting for. The
// caller holds m.mu.
func (m *Manager) addsAwaitedElement(cmds []engine.Command) bool {
	awaited := false
	for i := range cmds {
		forEachPush(&cmds[i], func(key queueKey, _ int) {
			awaited = awaited || m.popQueues[key] != nil
		})
	}
	return awaited
}

// MayAddElements reports whether cmd belongs to a group of commands that can add an element to a
// list or a sorted set.
func MayAddElements(cmd *spec.Command) bool {
	switch cmd.Group {
	case spec.GroupList, spec.GroupSortedSet, spec.GroupGeneric, spec.GroupScripting:
		return true
	}
	return false
}

// forEachPush calls fn for each key to which cmd may add elements, with the number of elements as
// far as the arguments show it. The estimate need not be exact: a surplus attempt finds nothing, and
// a surplus element is served by the next round.
func forEachPush(cmd *engine.Command, fn func(key queueKey, elements int)) {
	if cmd.Txn != nil {
		for i := range cmd.Txn.Cmds {
			forEachPush(&cmd.Txn.Cmds[i], fn)
		}
		return
	}
	cmd = cmd.WithoutOnce()
	call, args := cmd.Resolve(), cmd.Args
	if call == nil || !call.Writes() || !call.ArityOK(len(args)) || !MayAddElements(call) {
		return
	}
	elements := 1
	switch call.Name {
	case "lpush", "rpush", "lpushx", "rpushx": // name key element [element ...]
		elements = len(args) - 2
	case "zadd": // name key score member [score member ...]
		elements = (len(args) - 2) / 2
	}
	call.EachKeyFlags(args, func(key []byte, flags spec.KeyFlags) {
		if flags&(spec.Insert|spec.Update) == 0 {
			return
		}
		// Generic commands and scripts may create a key of either type.
		if call.Group != spec.GroupSortedSet {
			fn(queueKey{db: cmd.DB, typ: listType, name: string(key)}, elements)
		}
		if call.Group != spec.GroupList {
			fn(queueKey{db: cmd.DB, typ: sortedSetType, name: string(key)}, elements)
		}
	})
}
