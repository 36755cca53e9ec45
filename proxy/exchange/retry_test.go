package exchange

import (
	"testing"
	"time"

	"pingd/proxy/http1"
)

// TestAllowsRetry checks the decision of the retry policy for each kind of failure, method and
// backend. Each row ends in keyed, connectOnly and the expected decision.
//
// The policy allows two retries after failed connects, two after resets (both set by Connects), and
// one replay after the backend has died. bodyAvailable means that the request body can still be
// sent again.
func TestAllowsRetry(t *testing.T) {
	p := RetryPolicy{Connects: 2, Replays: 1}
	for _, c := range []struct {
		name               string
		method             http1.Method
		t                  attempts // the retries so far, and the last failure
		keyed, connectOnly bool     // the backend has idempotency=key, or retry=connect
		want               bool
	}{
		{"connect, any method", http1.POST, attempts{failure: FailedConnect, bodyAvailable: true}, false, false, true},
		{"connect, unknown method", http1.MethodOther, attempts{connects: 1, failure: FailedConnect, bodyAvailable: true}, false, false, true},
		{"connect, too often", http1.GET, attempts{connects: 2, failure: FailedConnect, bodyAvailable: true}, false, false, false},
		{"connect, body gone", http1.GET, attempts{failure: FailedConnect}, false, false, false},
		{"connect, retry=connect", http1.GET, attempts{failure: FailedConnect, bodyAvailable: true}, false, true, true},
		{"died, GET", http1.GET, attempts{failure: FailedDied, bodyAvailable: true}, false, false, true},
		{"died, PUT", http1.PUT, attempts{failure: FailedDied, bodyAvailable: true}, false, false, true},
		{"died, POST", http1.POST, attempts{failure: FailedDied, bodyAvailable: true}, false, false, false},
		{"died, POST with a key", http1.POST, attempts{failure: FailedDied, bodyAvailable: true}, true, false, true},
		{"died, POST with a key, large body", http1.POST, attempts{failure: FailedDied}, true, false, false},
		{"died, POST with a key, retry=connect", http1.POST, attempts{failure: FailedDied, bodyAvailable: true}, true, true, false},
		{"died twice, POST with a key", http1.POST, attempts{replays: 1, failure: FailedDied, bodyAvailable: true}, true, false, false},
		{"late, POST with a key", http1.POST, attempts{failure: FailedTimeout, bodyAvailable: true}, true, false, false},
		{"died, PATCH", http1.PATCH, attempts{failure: FailedDied, bodyAvailable: true}, false, false, false},
		{"died, unknown method", http1.MethodOther, attempts{failure: FailedDied, bodyAvailable: true}, false, false, false},
		{"died twice", http1.GET, attempts{replays: 1, failure: FailedDied, bodyAvailable: true}, false, false, false},
		{"died after resets", http1.GET, attempts{resets: 2, failure: FailedDied, bodyAvailable: true}, false, false, true},
		{"reset after it died", http1.GET, attempts{resets: 1, replays: 1, failure: FailedReset, bodyAvailable: true}, false, false, true},
		{"reset too often", http1.GET, attempts{resets: 2, failure: FailedReset, bodyAvailable: true}, false, false, false},
		{"reset, POST", http1.POST, attempts{failure: FailedReset, bodyAvailable: true}, false, false, false},
		{"reset, POST with a key", http1.POST, attempts{failure: FailedReset, bodyAvailable: true}, true, false, true},
		{"reset, large body", http1.PUT, attempts{failure: FailedReset}, false, false, false},
		{"reset, retry=connect", http1.GET, attempts{failure: FailedReset, bodyAvailable: true}, false, true, false},
		{"died, large body", http1.PUT, attempts{failure: FailedDied}, false, false, false},
		{"died, retry=connect", http1.GET, attempts{failure: FailedDied, bodyAvailable: true}, false, true, false},
		{"late", http1.GET, attempts{failure: FailedTimeout, bodyAvailable: true}, false, false, false},
		{"invalid", http1.GET, attempts{failure: FailedInvalid, bodyAvailable: true}, false, false, false},
	} {
		if got := p.allowsRetry(&c.t, c.method, c.keyed, c.connectOnly); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
	if (RetryPolicy{}).allowsRetry(&attempts{bodyAvailable: true}, http1.GET, false /* keyed */, false /* connectOnly */) {
		t.Error("the zero policy retries")
	}
}

// TestRetryBudget: the budget allows 20 % of the requests plus 3, and counts the current and the
// previous window of ten seconds. spend returns how many retries are left at a given time.
func TestRetryBudget(t *testing.T) {
	b := NewRetryBudget(20, 3)
	spend := func(now time.Duration) (n int) {
		for b.Spend(now) {
			n++
		}
		return n
	}
	for range 100 {
		b.Request(time.Second)
	}
	if n := spend(time.Second); n != 23 {
		t.Errorf("%d retries for 100 requests", n)
	}
	if n := spend(15 * time.Second); n != 0 {
		t.Errorf("%d more in the next window", n)
	}
	if n := spend(29 * time.Second); n != 3 {
		t.Errorf("%d after the requests are forgotten", n)
	}
	if n := spend(300 * time.Second); n != 3 {
		t.Errorf("%d after a long silence", n)
	}
}
