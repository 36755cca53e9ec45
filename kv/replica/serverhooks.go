package replica

import (
	"context"
	"errors"

	"pingd/kv/engine"
	"pingd/kv/replica/proposer"
	"pingd/kv/replica/transport"
)

// ServerHooks are the functions of a node's Redis server that the leader calls on behalf of other
// nodes. They serve clients that are blocked on those nodes. Asked must not block, and FollowUp may
// block only in Question.Probe.
type ServerHooks struct {
	// Asked handles a question from another node's Redis server.
	Asked func(Question)
	// FollowUp returns commands that run directly after a forwarded group, in the same log entry, and
	// a function that receives their replies. If cmds is empty, nothing is added.
	FollowUp func(forwarded []engine.Command) (cmds []engine.Command, done func(out *engine.Replies, err error))
}

// Question is a request that another node's Redis server has sent with AskLeader.
type Question struct {
	Body   []byte
	Answer func([]byte) // sends the response; must be called once

	Node  string          // name of the other node
	Ctx   context.Context // canceled when the connection to the other node closes
	Alive func() bool     // reports without blocking whether the other node has responded recently
	Probe func()          // updates Alive; takes a round trip, but at most 300 ms
}

// SetServer sets the functions of the node's Redis server. Call it before Run.
func (r *Replica) SetServer(h ServerHooks) { r.serverHooks.Store(&h) }

// AskLeader sends a question to the leader's Redis server. The callback then is called once and
// must not block. Its error is ErrUncertain if the leader may have received the question, and
// ErrLevel if the leader's version does not support questions.
//
// If AskLeader itself returns an error, the question was not sent and the callback is not called. A
// retry may succeed.
func (r *Replica) AskLeader(question []byte, then func(answer []byte, err error)) error {
	to := r.route()
	if to.Addr == "" {
		return ErrNoLeader
	}
	conn := r.questions.TryGet(r.ctx, to.Name, to.Addr)
	if conn == nil {
		return ErrNoLeader
	}
	return conn.Start(transport.KindQuestion, question, func(status byte, payload []byte, err error) {
		switch {
		case err != nil:
			then(nil, errors.Join(ErrUncertain, err))
		case status == transport.StatusBusy: // the leader has dropped its response
			then(nil, ErrUncertain)
		case status != transport.StatusOK:
			then(nil, ErrLevel)
		default:
			then(payload, nil)
		}
	})
}

// handleQuestion passes a question from another node's AskLeader to this node's Redis server.
func (r *Replica) handleQuestion(ctx context.Context, from transport.Sender, payload []byte, reply func(byte, []byte)) {
	h := r.serverHooks.Load()
	if h == nil || from.Purpose != transport.Forward {
		reply(transport.StatusError, nil)
		return
	}
	h.Asked(Question{
		Body: payload, Answer: func(answer []byte) { reply(transport.StatusOK, answer) }, Ctx: ctx,
		Node: from.Name, Alive: func() bool { return r.isResponsive(from.Name) }, Probe: func() { r.probe(from.Name) },
	})
}

// followUpFor returns the commands that this node's Redis server adds after a forwarded group, or
// nil. If there are fewer replies than commands, the remaining commands were postponed, and they
// run before the server gets the replies.
func (r *Replica) followUpFor(forwarded []engine.Command) *proposer.FollowUp {
	h := r.serverHooks.Load()
	if h == nil {
		return nil
	}
	cmds, done := h.FollowUp(forwarded)
	if len(cmds) == 0 {
		return nil
	}
	level, err := r.levelFor(cmds)
	if err != nil {
		done(nil, err)
		return nil
	}
	return &proposer.FollowUp{Cmds: cmds, Level: level, Done: func(out *engine.Replies, err error) {
		if err == nil && out.Len() < len(cmds) {
			err = r.doPostponed(r.ctx, cmds, out.Len(), out)
		}
		done(out, err)
	}}
}
