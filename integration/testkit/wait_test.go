package testkit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// When its context ends, Poll reports the condition's last error too, which explains the timeout.
func TestPollReturnsTheLastError(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		last := errors.New("still starting")
		began := time.Now()
		err := testkit.Poll(testkit.Context(t), func(context.Context) error { return last })
		if !errors.Is(err, last) || !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != testkit.Patience {
			t.Errorf("%v after %s, want the last error and the deadline", err, time.Since(began))
		}
	})
}

// recorder is a testkit.TB that records fatal failures instead of stopping the test.
type recorder struct {
	testkit.TB
	failures []string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

// Eventually returns soon after its condition holds, and otherwise fails the test with its
// description.
func TestEventuallyFailsUnlessTheConditionHolds(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r, began := &recorder{TB: t}, time.Now()
		testkit.Eventually(r, "a second", func() bool { return time.Since(began) >= time.Second })
		if took := time.Since(began); len(r.failures) > 0 || took < time.Second || took > time.Second+10*time.Millisecond {
			t.Errorf("returned after %s with %q", took, r.failures)
		}
		testkit.Eventually(r, "a miracle", func() bool { return false })
		if got := strings.Join(r.failures, ";"); got != "timed out waiting for a miracle" {
			t.Errorf("failures: %q", got)
		}
	})
}

// Outside of Simulate, waiting and dialing each fail the test, unless it has the build tag e2e.
func TestRealTimeAndSocketsNeedTheTag(t *testing.T) {
	r := &recorder{TB: t}
	testkit.Eventually(r, "nothing", func() bool { return true })
	testkit.Dialer(r)
	want := 2
	if testkit.E2E {
		want = 0
	}
	if len(r.failures) != want {
		t.Errorf("failures: %q, want %d", r.failures, want)
	}
}
