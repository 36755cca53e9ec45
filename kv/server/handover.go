package server

import (
	"context"
	"errors"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/spec"
)

// Do is Store.Do that also serves the clients which wait for what cmds add: their commands run
// directly behind the one that adds it, in the same entry of the log. So, as in Redis, no other
// client sees an element that one waits for.
func (ws *Waiters) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if ws.count.Load() == 0 {
		return ws.store.Do(ctx, cmds, out)
	}
	all, list := ws.handOver(cmds)
	if len(list) == 0 {
		return ws.store.Do(ctx, cmds, out)
	}
	replies := engine.Replies{Limit: out.Limit, ReadLimit: out.ReadLimit}
	err := ws.store.Do(ctx, all, &replies)
	if err == nil && replies.Len() != len(all) {
		err = errFewReplies
	}
	if err != nil {
		ws.failHandOver(list, err)
		if errors.Is(err, replica.ErrLevel) { // there cannot be elements yet: it is about the commands that wait
			return ws.store.Do(ctx, cmds, out)
		}
		return err
	}
	out.Cut = out.Cut || replies.Cut
	for i := range all {
		if len(list) > 0 && list[0].at == i {
			ws.settle(&list[0], replies.At(i))
			list = list[1:]
			continue
		}
		out.Buf = append(out.Buf, replies.At(i)...)
		out.End()
	}
	return nil
}

// behind returns the commands of clients that wait for what another node's clients add, and a
// function for their replies (replica.ServerHooks).
func (ws *Waiters) behind(forwarded []engine.Command) (cmds []engine.Command, done func(*engine.Replies, error)) {
	if ws.count.Load() == 0 {
		return nil, nil
	}
	_, list := ws.handOver(forwarded)
	for i := range list {
		cmds = append(cmds, list[i].cmd)
	}
	return cmds, func(out *engine.Replies, err error) {
		if err == nil && out.Len() != len(list) {
			err = errFewReplies
		}
		if err != nil {
			ws.failHandOver(list, err)
			return
		}
		for i := range list {
			ws.settle(&list[i], out.At(i))
		}
	}
}

// handOver returns cmds with the commands of the clients that get what they add, and these
// attempts in their order.
func (ws *Waiters) handOver(cmds []engine.Command) (all []engine.Command, list []attempt) {
	ws.probeRemoteNodes(func() bool { return ws.suppliesWaiters(cmds) })
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i := range cmds {
		before := len(list)
		eachSupply(&cmds[i], func(k waitKey, n int) {
			if q := ws.queues[k]; q != nil {
				list = ws.takers(list, q, n)
			}
		})
		if len(list) > 0 && all == nil {
			all = append(make([]engine.Command, 0, len(cmds)+len(list)), cmds[:i]...)
		}
		if all != nil {
			all = append(all, cmds[i])
		}
		for j := before; j < len(list); j++ {
			list[j].at = len(all)
			all = append(all, list[j].cmd)
		}
	}
	return all, list
}

// addsElements are the groups of commands that may add an element to a list or a sorted set.
var addsElements = map[spec.Group]bool{"list": true, "sorted-set": true, "generic": true, "scripting": true}

// eachSupply calls fn with the keys to which a command may add elements, and with how many, as
// far as its arguments tell. What they do not tell, such as what a script does, is handed over
// after the events of the key.
func eachSupply(cmd *engine.Command, fn func(k waitKey, n int)) {
	if cmd.Txn != nil {
		for i := range cmd.Txn.Cmds {
			eachSupply(&cmd.Txn.Cmds[i], fn)
		}
		return
	}
	call, args := cmd.Resolve(), cmd.Args
	if call == onceCommand && call.ArityOK(len(args)) {
		args = args[3:]
		call = spec.Find(args)
	}
	if call == nil || !call.Writes() || !call.ArityOK(len(args)) || !addsElements[call.Group] {
		return
	}
	n := 1
	switch call.Name {
	case "lpush", "rpush", "lpushx", "rpushx":
		n = len(args) - 2
	case "zadd":
		n = (len(args) - 2) / 2
	}
	call.EachKeyFlags(args, func(key []byte, f spec.KeyFlags) {
		if f&(spec.Insert|spec.Update) == 0 {
			return
		}
		if call.Group != "sorted-set" {
			fn(waitKey{cmd.DB, false, string(key)}, n)
		}
		if call.Group != "list" {
			fn(waitKey{cmd.DB, true, string(key)}, n)
		}
	})
}

// failHandOver ends attempts after an error. Unless their outcome is unknown nothing has
// happened, and the clients wait on.
func (ws *Waiters) failHandOver(list []attempt, err error) {
	if errors.Is(err, replica.ErrUncertain) || errors.Is(err, errFewReplies) {
		for i := range list {
			ws.failed(&list[i], err)
		}
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i := range list {
		ws.waitOn(list[i].waiter)
	}
}
