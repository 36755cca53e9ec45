package node

import (
	"testing"
	"time"
)

// The time that the proxy gives its connections to finish ends a second before the shutdown
// timeout, or a quarter before a short timeout, so that the stop succeeds.
func TestGraceEndsBeforeTheShutdownTimeout(t *testing.T) {
	for _, tc := range []struct{ grace, shutdown, want time.Duration }{
		{30 * time.Second, 30 * time.Second, 29 * time.Second},
		{30 * time.Second, 40 * time.Second, 30 * time.Second},
		{time.Second, time.Second, 750 * time.Millisecond},
	} {
		if got := graceWithin(tc.grace, tc.shutdown); got != tc.want {
			t.Errorf("grace %v within %v: %v, want %v", tc.grace, tc.shutdown, got, tc.want)
		}
	}
}
