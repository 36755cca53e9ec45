package blocking

import (
	"encoding/binary"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// The first byte of a follower's request to the leader gives its kind. Nodes of different releases
// exchange these messages, so their format must not change.
const (
	// waitRequest asks the leader to queue a pop. The kind is followed by the number of
	// milliseconds that the client has waited, as a uvarint, and by the command with its ONCE
	// prefix, encoded by fsm.AppendCommands.
	//
	// The leader responds when the wait is over. The response is the RESP reply for the client, or
	// responseUnknown, or empty if the leader gives the command back without having popped anything.
	waitRequest = 'w'

	// cancelRequest asks the leader to end a wait. The kind is followed by the token. The response
	// is always empty; the result arrives in the response to the waitRequest.
	cancelRequest = 'l'
)

// responseUnknown is the response for a pop that may or may not have taken an element.
var responseUnknown = []byte{'?'}

// maxReportedWait caps the waiting time that the leader accepts from a follower.
const maxReportedWait = time.Hour

// encodeWaitRequest returns the waitRequest for a pop that has a token.
func encodeWaitRequest(pop *popCommand, waited time.Duration) []byte {
	request := binary.AppendUvarint([]byte{waitRequest}, uint64(max(0, waited.Milliseconds())))
	cmd := pop.command(pop.args)
	cmd.Client = 0 // client IDs have a meaning only within one process
	return fsm.AppendCommands(request, []engine.Command{cmd})
}

// decodeWaitRequest parses the part of a waitRequest after its kind. It returns a nil pop unless
// the request holds exactly one valid pop that is wrapped in ONCE with a token.
func (m *Manager) decodeWaitRequest(body []byte) (pop *popCommand, waited time.Duration) {
	millis, n := binary.Uvarint(body)
	if n <= 0 {
		return nil, 0
	}
	var decoder fsm.Decoder
	cmds, err := decoder.Commands(body[n:])
	if err != nil || len(cmds) != 1 {
		return nil, 0
	}
	cmd := cmds[0]
	once := cmd.ResolveOnce()
	if once == nil || !isPop(once.Inner.Spec, once.Inner.Args) || m.syntax.check(cmd) != nil {
		return nil, 0
	}
	pop = parsePop(cmd)
	// It is the follower's job to check whether a reply is already stored under the token, so the
	// leader treats the token as unused.
	pop.token = clientToken
	millis = min(millis, uint64(maxReportedWait.Milliseconds()))
	return pop, time.Duration(millis) * time.Millisecond
}
