package proposer

import (
	"testing"
	"time"
)

// Entries that only expire keys are at least expiryInterval apart, unless a key is more than
// expiryOverdue late. A negative time is in the past.
func TestExpiryDue(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	for _, c := range []struct {
		due  time.Duration // until the next key expires
		want time.Duration // until the next entry, when one was just made
	}{
		{time.Minute, time.Minute},
		{5 * time.Millisecond, expiryInterval},
		{-5 * time.Millisecond, expiryInterval},
		{-expiryOverdue, expiryInterval},
		{-expiryOverdue - time.Millisecond, -expiryOverdue - time.Millisecond}, // at once
		{-time.Hour, -time.Hour},
	} {
		pr := New(Config{
			Now:        func() time.Time { return now },
			NextExpiry: func() (int64, bool) { return now.Add(c.due).UnixMilli(), true },
		})
		pr.lastEntry = now
		if got := pr.expiryDue(now).Sub(now); got != c.want {
			t.Errorf("due in %v: the next entry in %v, want %v", c.due, got, c.want)
		}
	}
}
