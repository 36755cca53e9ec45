package exchange

import (
	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
)

// Failure is the way in which one attempt to get a response from a backend failed.
type Failure uint8

const (
	// FailedConnect means that no connection was established, so the backend cannot have seen the
	// request.
	FailedConnect Failure = iota
	// FailedDied means that the connection ended before the first byte of a response. The backend
	// may have seen some or all of the request.
	FailedDied
	// FailedTimeout means that no response came in time.
	FailedTimeout
	// FailedInvalid means that the backend sent something other than a valid response.
	FailedInvalid
	// FailedReset means that the connection was reset before the first byte of a response. Usually
	// the backend never read the request: when a process is killed, the kernel resets its
	// connections that have unread data.
	FailedReset
	// FailedCut means that the connection ended in the middle of a response that was being held
	// back.
	FailedCut
)

// RetryPolicy limits the retries of one request. The zero value allows none.
type RetryPolicy struct {
	// Connects is the number of retries after failed connection attempts. The same number is
	// allowed, separately, after resets.
	Connects int
	// Replays is the number of retries of a request that a backend has probably read. It should be
	// small, because the request may be what crashed the backend.
	Replays int
}

// attempts is the history of the failed attempts of one request.
type attempts struct {
	// connects, resets and replays count the retries of each kind.
	connects, resets, replays int
	// failure is how the last attempt failed.
	failure Failure
	// bodyAvailable is true if the machine still has every byte of the request that it has sent.
	bodyAvailable bool
	// pauseUntil is the earliest time for a retry on a backend on which the request has failed.
	pauseUntil rawconn.Instant
}

// reachedBackend reports whether a backend may have seen the request in an earlier attempt.
func (t *attempts) reachedBackend() bool { return t.resets+t.replays > 0 }

// retried reports whether the request has been granted at least one retry.
func (t *attempts) retried() bool { return t.connects > 0 || t.reachedBackend() }

// allowsRetry reports whether a request may be retried after the attempts in history. After a
// failed connection attempt, any method may be retried. A request whose response was late or
// invalid is never retried, because the backend has worked on it. keyed and connectOnly describe
// the backend; see allowsReplay.
func (p RetryPolicy) allowsRetry(history *attempts, method http1.Method, keyed, connectOnly bool) bool {
	switch history.failure {
	case FailedConnect:
		return history.bodyAvailable && history.connects < p.Connects
	case FailedDied, FailedCut:
		return history.bodyAvailable && history.replays < p.Replays && p.allowsReplay(method, keyed, connectOnly)
	case FailedReset:
		return history.bodyAvailable && history.resets < p.Connects && p.allowsReplay(method, keyed, connectOnly)
	}
	return false
}

// allowsReplay reports whether a request may be retried although a backend may have seen it. The
// method must be idempotent (RFC 9110 section 9.2.2), or the backend must deduplicate requests by
// Idempotency-Key (keyed). connectOnly marks a backend that forbids such retries altogether.
func (p RetryPolicy) allowsReplay(m http1.Method, keyed, connectOnly bool) bool {
	return p.Replays > 0 && (m.Idempotent() || keyed) && !connectOnly
}
