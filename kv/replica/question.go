package replica

import (
	"context"
	"errors"

	"pingd/kv/engine"
	"pingd/kv/replica/proposer"
	"pingd/kv/replica/transport"
)

// ServerHooks are functions of a node's Redis server that the leader calls for the other nodes.
// Asked must not block, and Behind only in Question.Probe.
type ServerHooks struct {
	// Asked answers a question of another node's server.
	Asked func(Question)
	// Behind returns commands that run directly behind those of another node, in the same entry
	// of the log, and a function for their replies; none if cmds is empty.
	Behind func(forwarded []engine.Command) (cmds []engine.Command, done func(out *engine.Replies, err error))
}

// Question is a question of another node's Redis server.
type Question struct {
	Body   []byte
	Answer func([]byte) // to be called once

	Node  string          // name of the other node
	Ctx   context.Context // ends with the connection to the other node
	Alive func() bool     // whether the other node has responded lately; it does not block
	Probe func()          // brings Alive up to date; it takes a round trip, or at most 300 ms
}

// SetServer sets the functions of the node's Redis server. Call it before Run.
func (r *Replica) SetServer(h ServerHooks) { r.server.Store(&h) }

// AskLeader sends a question to the Redis server of the leader. then is called once, and must not
// block; its error is ErrUncertain if the leader may have got the question, and ErrLevel if its
// version cannot answer any. After an error of AskLeader the question was not sent, and then is
// not called; a later try may succeed.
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
		case status == transport.StatusBusy: // there is an answer, but it has not come
			then(nil, ErrUncertain)
		case status != transport.StatusOK:
			then(nil, ErrLevel)
		default:
			then(payload, nil)
		}
	})
}

func (r *Replica) handleQuestion(ctx context.Context, from transport.Sender, payload []byte, reply func(byte, []byte)) {
	h := r.server.Load()
	if h == nil || from.Purpose != transport.Forward {
		reply(transport.StatusError, nil)
		return
	}
	h.Asked(Question{
		Body: payload, Answer: func(answer []byte) { reply(transport.StatusOK, answer) }, Ctx: ctx,
		Node: from.Name, Alive: func() bool { return r.isResponsive(from.Name) }, Probe: func() { r.probe(from.Name) },
	})
}

// commandsBehind returns what the node's Redis server adds to a group of another node.
func (r *Replica) commandsBehind(forwarded []engine.Command) *proposer.Behind {
	h := r.server.Load()
	if h == nil {
		return nil
	}
	cmds, done := h.Behind(forwarded)
	if len(cmds) == 0 {
		return nil
	}
	level, err := r.levelFor(cmds)
	if err != nil {
		done(nil, err)
		return nil
	}
	return &proposer.Behind{Cmds: cmds, Level: level, Done: func(out *engine.Replies, err error) {
		if err == nil && out.Len() < len(cmds) {
			err = r.doPostponed(r.ctx, cmds, out.Len(), out)
		}
		done(out, err)
	}}
}
