package replica

import (
	"time"

	"pingd/kv/replica/transport"
)

// overdueAfter is how long a request on a control connection may go without any response before the other node
// counts as silent. A node responds to these requests without its disk or its state machine, so a node that is
// only busy with a script, a snapshot or a slow write responds in time.
//
// The time counts from the oldest unanswered request, including the prober's. So however many callers wait for
// a node that has fallen silent, all waiting ends within overdueAfter of the first request.
const overdueAfter = 300 * time.Millisecond

// remainingWait returns how much longer a response on conn is worth waiting for.
func remainingWait(conn *transport.Client) time.Duration { return overdueAfter - conn.UnansweredFor() }

// controlConn returns the control connection to a member, or nil if there is none at the moment.
func (r *Replica) controlConn(name string) *transport.Client {
	server, ok := r.members.Server(name)
	if !ok {
		return nil
	}
	return r.control.TryGet(r.ctx, name, r.members.Addr(server))
}

// isResponsive reports whether a member has responded recently and no request to it is overdue.
func (r *Replica) isResponsive(name string) bool {
	if !r.isReachable(name) {
		return false
	}
	conn := r.controlConn(name)
	return conn == nil || remainingWait(conn) > 0
}

// probe sends a request to a member, and waits until the response arrives or is overdue.
func (r *Replica) probe(name string) {
	conn := r.controlConn(name)
	if conn == nil || remainingWait(conn) <= 0 {
		return
	}
	responded := make(chan struct{})
	if conn.Start(transport.KindState, nil, func(byte, []byte, error) { close(responded) }) != nil {
		return
	}
	overdue := time.NewTimer(remainingWait(conn))
	defer overdue.Stop()
	select {
	case <-responded:
	case <-overdue.C:
	}
}
