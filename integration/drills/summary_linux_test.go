//go:build e2e

package drills

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// lateAfter is the duration above which a request does not count as normal service.
	lateAfter = 250 * time.Millisecond
	// A surviving process was stalled if its probe had no response for stallAfter.
	stallAfter = requestInterval + lateAfter
	// stallAftermath is how long a stall may have effects, until elections and health checks have
	// settled.
	stallAftermath = 3 * time.Second
)

// summary is what the clients saw in one drill.
type summary struct {
	requests    int
	failed      int           // retryable requests that failed
	failedPosts int           // unretryable requests that failed
	resent      int           // requests that the client itself had to send again
	slowest     time.Duration // including all attempts
	normalAfter time.Duration // from the fault to the last moment at which a request failed, became late or could not be sent
	stalled     time.Duration // the total time for which a probe had no response; the maximum over the probes
	stalls      []interval
}

// summarize evaluates the requests of the clients that must be served.
func (d *drill) summarize() summary {
	var s summary
	// normalAfter usually counts from the fault, and ignores requests after the repair. A fault
	// that delays packets makes requests late for as long as it lasts, so there it counts from the
	// repair.
	from, until := d.injected, d.repaired
	if d.fault.delaysPackets {
		from, until = d.repaired, time.Now()
	}
	for _, r := range d.requests {
		if !r.client.isServed() {
			continue
		}
		s.requests++
		if r.ended.After(d.injected) {
			s.slowest = max(s.slowest, r.duration())
		}
		if r.attempts > 1 {
			s.resent++
		}
		switch {
		case r.err != nil && r.client.kind == retryable:
			s.failed++
		case r.err != nil:
			s.failedPosts++
		}
		if r.isAffected() && r.began.Before(until) {
			failedOrLateAt := r.began.Add(min(r.duration(), lateAfter))
			s.normalAfter = max(s.normalAfter, failedOrLateAt.Sub(from))
		}
	}
	// load.blocked has the times at which a client could not send, because too many of its requests
	// were in flight.
	for _, blocked := range d.load.blocked {
		if blocked.Before(until) {
			s.normalAfter = max(s.normalAfter, blocked.Sub(from))
		}
	}
	s.stalls, s.stalled = findStalls(d.requests)
	return s
}

func (r *request) isAffected() bool { return r.err != nil || r.duration() > lateAfter }

// interval is a span of time.
type interval struct{ from, until time.Time }

// findStalls returns the long gaps between the responses to each probe, and the largest sum of the
// gaps of one probe.
func findStalls(requests []request) (stalls []interval, longest time.Duration) {
	responses := map[*client][]time.Time{}
	for _, r := range requests {
		if r.client.kind == probe && r.err == nil {
			if responses[r.client] == nil {
				responses[r.client] = []time.Time{requests[0].began}
			}
			responses[r.client] = append(responses[r.client], r.ended)
		}
	}
	for _, times := range responses {
		slices.SortFunc(times, time.Time.Compare)
		var total time.Duration
		for i := 1; i < len(times); i++ {
			if gap := times[i].Sub(times[i-1]); gap > stallAfter {
				total += gap
				stalls = append(stalls, interval{times[i-1], times[i]})
			}
		}
		longest = max(longest, total)
	}
	return stalls, longest
}

// stalledDuring reports whether a stall may have affected what happened in an interval.
func (s summary) stalledDuring(i interval) bool {
	return slices.ContainsFunc(s.stalls, func(stall interval) bool {
		return stall.from.Before(i.until) && stall.until.Add(stallAftermath).After(i.from)
	})
}

const tableHeader = `| fault | machine | requests | failed | failed POSTs | sent again | slowest | normal after |
|---|---|---|---|---|---|---|---|`

func (s summary) tableRow(fault, position string) string {
	return fmt.Sprintf("| %s | %s | %d | %d | %d | %d | %.2f s | %.2f s |",
		fault, position, s.requests, s.failed, s.failedPosts, s.resent, s.slowest.Seconds(), s.normalAfter.Seconds())
}

func (s summary) String() string {
	text := fmt.Sprintf("%d requests, %d failed, %d POSTs failed, %d sent again, slowest %.2f s, normal after %.2f s",
		s.requests, s.failed, s.failedPosts, s.resent, s.slowest.Seconds(), s.normalAfter.Seconds())
	if s.stalled > 0 {
		text += fmt.Sprintf(", surviving machines stalled for %.2f s", s.stalled.Seconds())
	}
	return text
}

// describe returns a line about a request, with its start time relative to the fault.
func (d *drill) describe(r request) string {
	return fmt.Sprintf("%s: began at %+.2f s, took %.2f s, %d attempts, error: %v",
		r.client.name, r.began.Sub(d.injected).Seconds(), r.duration().Seconds(), r.attempts, r.err)
}

// describeAffected lists, for each client, the first, the slowest and the last request that failed or
// was late, and the first failure.
func (d *drill) describeAffected() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s failed at %s and was repaired at %+.2f s", d.target.Name, d.injected.Format("15:04:05.000"), d.repaired.Sub(d.injected).Seconds())
	for _, c := range d.load.clients {
		affected := slices.DeleteFunc(slices.Clone(d.requests), func(r request) bool { return r.client != c || !r.isAffected() })
		if len(affected) == 0 || c.kind == stranded {
			continue
		}
		slowest := slices.MaxFunc(affected, func(a, b request) int { return cmp.Compare(a.duration(), b.duration()) })
		firstFailure := slices.IndexFunc(affected, func(r request) bool { return r.err != nil })
		for i, r := range affected {
			if i == 0 || i == len(affected)-1 || i == firstFailure || r.id == slowest.id {
				fmt.Fprintf(&text, "\n%d of %d, %s", i+1, len(affected), d.describe(r))
			}
		}
	}
	return text.String()
}
