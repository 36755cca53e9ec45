package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
	"pingd/kv/replica/transport"
)

// maxBackground limits the requests from other nodes that are handled concurrently in the
// background.
const maxBackground = 256

// handle dispatches the requests of other nodes. It is the bus's transport.Handler.
func (r *Replica) handle(ctx context.Context, from transport.Sender, kind byte, payload []byte, reply func(byte, []byte)) {
	switch kind {
	case transport.KindTerm:
		r.handleTerm(payload, reply)
	case transport.KindState:
		s := r.stateWithLevels()
		reply(transport.StatusOK, s.Append(nil))
	case transport.KindPublish:
		r.handlePublish(payload, reply)
	case transport.KindWrite:
		r.handleWrite(ctx, from, payload, reply)
	case transport.KindQuestion:
		r.handleQuestion(ctx, from, payload, reply)
	case transport.KindIndex:
		r.handleIndex(ctx, from, payload, reply)
	case transport.KindRead:
		r.inBackground(ctx, reply, func() { r.handleRead(ctx, payload, reply) })
	default:
		r.inBackground(ctx, reply, func() {
			response, err := r.handleControl(ctx, kind, payload)
			if err != nil {
				reply(transport.StatusError, []byte(err.Error()))
				return
			}
			reply(transport.StatusOK, response)
		})
	}
}

// inBackground runs f on a new goroutine. If too many are running, it waits, which also pauses the
// connection that the request arrived on.
func (r *Replica) inBackground(ctx context.Context, reply func(byte, []byte), f func()) {
	select {
	case r.backgroundSlots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	if !r.spawn(func() {
		defer func() { <-r.backgroundSlots }()
		f()
	}) {
		<-r.backgroundSlots
		reply(proposer.StatusRetry, nil)
	}
}

// handleWrite validates and admits a group that a follower has forwarded, and queues it for the
// log.
func (r *Replica) handleWrite(ctx context.Context, from transport.Sender, payload []byte, reply func(byte, []byte)) {
	var d fsm.Decoder
	g, err := d.Group(payload)
	// A node may forward only its own groups, and only on a forwarding connection. The oldest group
	// that it still waits for cannot be newer than this one.
	if err != nil || g.Origin.Node != from.Name || from.Purpose != transport.Forward || g.Origin.Oldest > g.Origin.Number {
		reply(proposer.StatusMalformed, nil)
		return
	}
	if !r.route().Self || r.checker.Diverged() {
		reply(proposer.StatusRetry, nil)
		return
	}
	a, err := r.admitWrite(ctx, g.Cmds, fromFollower)
	if errors.Is(err, errLevelPending) {
		reply(proposer.StatusRetry, nil)
		return
	}
	if err == nil {
		payload, err = encodeAdmittedGroup(g, payload, a.Admission)
	}
	if err != nil {
		reply(proposer.StatusRefused, []byte(err.Error()))
		return
	}
	if !r.proposer.Accept(payload, a.level, reply, r.followUpFor(g.Cmds)) {
		reply(proposer.StatusRetry, nil)
	}
}

// handleRead serves the reads that a follower has forwarded.
func (r *Replica) handleRead(ctx context.Context, payload []byte, reply func(byte, []byte)) {
	replies, err := r.readEncoded(ctx, payload)
	switch {
	case errors.Is(err, fsm.ErrFormat):
		reply(proposer.StatusMalformed, nil)
	case err != nil:
		reply(proposer.StatusRetry, nil)
	case replies.Cut || !proposer.FitsFrame(replies):
		reply(proposer.StatusTooLarge, nil)
	default:
		reply(transport.StatusOK, fsm.AppendReplies(nil, replies))
	}
}

// handleControl handles the requests that manage the cluster.
func (r *Replica) handleControl(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
	switch kind {
	case transport.KindPeer:
		return r.Peer(), nil
	case transport.KindJoin:
		return handleJSON(ctx, payload, r.members.Admit)
	case transport.KindClear:
		return handleJSON(ctx, payload, r.members.HandleClearance)
	case transport.KindPromise:
		return handleJSON(ctx, payload, r.bootstrapper.Promise)
	case transport.KindAttemptStands:
		return handleJSON(ctx, payload, r.bootstrapper.AttemptStands)
	case transport.KindTransfer:
		return nil, r.transferAsLeader(ctx, string(payload))
	case transport.KindRemove:
		return nil, r.removeAsLeader(ctx, string(payload))
	case transport.KindLeaderRefuses:
		return r.leaderWatch.confirmRefusal(ctx, payload)
	case transport.KindCompare:
		return r.checker.Handle(ctx, payload)
	}
	return nil, fmt.Errorf("request of unknown kind %d", kind)
}

// handleJSON decodes the request in payload, calls f and encodes its response. Both are JSON.
func handleJSON[Q, A any](ctx context.Context, payload []byte, f func(context.Context, Q) (A, error)) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(payload, &q); err != nil {
		return nil, fmt.Errorf("read request: %w", err)
	}
	a, err := f(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// readEncoded serves encoded reads. It fails unless this node is the leader.
func (r *Replica) readEncoded(ctx context.Context, body []byte) (*engine.Replies, error) {
	var d fsm.Decoder
	cmds, err := d.Commands(body)
	if err != nil {
		return nil, err
	}
	out := &engine.Replies{Ends: make([]int, 0, len(cmds)), Limit: transport.MaxFrame}
	if err := r.readAsLeader(ctx, cmds, out); err != nil {
		return nil, err
	}
	return out, nil
}
