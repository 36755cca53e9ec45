package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pingd/kv/replica/transport"
)

// A leader transfers its leadership only if it keeps losing TCP segments to both of its followers,
// a and b. Each case gives the segment counts per sample for two minutes. The pause between
// transfers starts at 30 s and doubles.
func TestLossWatch(t *testing.T) {
	clean, lossy := transport.Segments{Sent: 10}, transport.Segments{Sent: 10, Lost: 1}
	always := func(s transport.Segments) func(int) transport.Segments {
		return func(int) transport.Segments { return s }
	}
	bursts := func(i int) transport.Segments {
		if i%40 < 2 {
			return transport.Segments{Sent: 10, Lost: 10}
		}
		return clean
	}
	saturated := always(transport.Segments{Sent: 10_000, Lost: 20})
	for _, tc := range []struct {
		name string
		a, b func(sample int) transport.Segments
		live []string        // the followers that respond
		want []time.Duration // times of the transfers
	}{
		{"no loss", always(clean), always(clean), []string{"a", "b"}, nil},
		{"loss to one follower", always(lossy), always(clean), []string{"a", "b"}, nil},
		{"the other follower is down", always(lossy), always(lossy), []string{"a"}, nil},
		{"short outages", bursts, bursts, []string{"a", "b"}, nil},
		{"a saturated link", saturated, saturated, []string{"a", "b"}, nil},
		{"loss to both followers", always(lossy), always(lossy), []string{"a", "b"}, []time.Duration{time.Second, 31 * time.Second, 91 * time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var watch lossWatch
			var got []time.Duration
			began := time.Now()
			for i := range 2 * time.Minute / watchInterval {
				time.Sleep(watchInterval)
				if watch.observe(map[string]transport.Segments{"a": tc.a(int(i)), "b": tc.b(int(i))}, tc.live, 3 /* voters */) {
					got = append(got, time.Since(began))
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("%s: transfers at %v, want %v", tc.name, got, tc.want)
			}
		})
	}
}
