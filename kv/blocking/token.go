package blocking

import (
	"strconv"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
)

// tokenState says whether a pop runs under a ONCE token, who chose the token, and whether the log
// may hold a reply under it that this node has not seen.
type tokenState uint8

const (
	// noToken means that the command runs without ONCE. If the outcome of an attempt is unknown,
	// the client gets an error.
	noToken tokenState = iota
	// clientToken means that the token came with the command and has no reply yet. For a remote
	// waiter, the token comes from the follower.
	clientToken
	// clientTokenUnchecked means that the token came with the command and may have a reply, for
	// example because the client is retrying. The command must run even if its keys are empty.
	clientTokenUnchecked
	// ownToken means that this node added the token to send the command to the leader.
	ownToken
	// ownTokenInDoubt means that an attempt with this node's token had an unknown outcome. The
	// token must be settled (see settleCommand), after which the command has no token again.
	ownTokenInDoubt
)

// isOwn reports whether this node added the token.
func (t tokenState) isOwn() bool { return t == ownToken || t == ownTokenInDoubt }

// mayHaveReply reports whether the log may hold an unseen reply under the token.
func (t tokenState) mayHaveReply() bool { return t == clientTokenUnchecked || t == ownTokenInDoubt }

const (
	// tokenLifetime is how long the engine keeps a reply under one of this node's tokens.
	tokenLifetime = time.Minute
	// settleTimeout is how long a node tries to settle a token. It leaves a wide margin, because
	// running the command after the token has expired could pop a second element.
	settleTimeout = tokenLifetime / 2
)

// tokenSource generates tokens that are unique across all processes.
type tokenSource struct {
	prefix string // includes a random part
	last   atomic.Uint64
}

// newOncePrefix returns the words "ONCE token ms" with a new token.
func (s *tokenSource) newOncePrefix() [][]byte {
	token := strconv.AppendUint([]byte(s.prefix), s.last.Add(1), 36)
	return [][]byte{[]byte("ONCE"), token, strconv.AppendInt(nil, tokenLifetime.Milliseconds(), 10)}
}

// onceToken returns the token of a command that has one.
func (p *popCommand) onceToken() []byte { return p.once[1] }

// outcomeUnknown reports whether an earlier attempt may have popped an element unnoticed.
func (p *popCommand) outcomeUnknown() bool { return !p.unknownSince.IsZero() }

// markOutcomeUnknown records that an attempt under p's token may have popped an element.
func (p *popCommand) markOutcomeUnknown() {
	if p.token.isOwn() {
		p.token = ownTokenInDoubt
	} else {
		p.token = clientTokenUnchecked
	}
	if !p.outcomeUnknown() {
		p.unknownSince = time.Now()
	}
}

// markTokenEmpty records that the log holds no reply under p's token. If the token has been used
// up, p drops it.
func (p *popCommand) markTokenEmpty(usedUp bool) {
	p.unknownSince = time.Time{}
	switch {
	case usedUp:
		p.token = noToken
		p.once = nil
	case p.token.isOwn():
		p.token = ownToken
	default:
		p.token = clientToken
	}
}

// settleCommand returns a transaction that resolves a token in doubt. Its first command is the pop,
// which returns the element stored under the token or pops one now. A pop that finds nothing leaves
// the token unused, so the second command, a harmless EXISTS, uses it up. A delayed attempt of a
// former leader can then no longer pop with the token.
func (p *popCommand) settleCommand() engine.Command {
	useUp := p.command([][]byte{[]byte("EXISTS"), p.keys[0]})
	useUp.Rights = "" // the client need not have permission for EXISTS
	return p.transaction(p.command(p.args), useUp)
}

// isUsedUpReply reports whether reply is the stored reply of the EXISTS in settleCommand. That
// happens when the token was settled before but the response was lost. No pop replies with an
// integer, so the two cannot be confused.
func (p *popCommand) isUsedUpReply(reply []byte) bool {
	return p.token.isOwn() && len(reply) > 0 && reply[0] == ':'
}

// storeErrorReply returns the reply for an error of the store. An error that means "not applied"
// covers only the last attempt, so it becomes ErrUncertain if an earlier outcome is unknown.
func (p *popCommand) storeErrorReply(err error) []byte {
	if p.outcomeUnknown() {
		err = replica.ErrUncertain
	}
	return errorReply(err)
}

// resolveUnknownOutcome ends an attempt, or a stay at the leader, that may have popped an element.
// It schedules another attempt with the same token, which returns that element if there is one.
// The caller holds m.mu.
func (m *Manager) resolveUnknownOutcome(w *waiter) {
	w.pop.markOutcomeUnknown()
	switch {
	case w.deferred.has(requestLeave): // Wait makes the final attempt
		m.finish(w, nil)
	case w.pop.token.isOwn() && time.Since(w.pop.unknownSince) > settleTimeout:
		m.finish(w, errorReply(replica.ErrUncertain))
	default:
		w.deferred |= requestAttempt
		m.setState(w, stateDue)
		m.startRoundLater()
	}
}
