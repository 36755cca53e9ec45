package cluster

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Responses counts the responses that clients received in the last minute. The zero value means
// that there were no requests.
type Responses struct {
	From             time.Time // the time of the first second
	Requests, Errors []float32 // counts for each second, oldest first; NaN if unknown
	// Worst is the backend that caused the most errors. Share is its fraction of all errors, from 0
	// to 1.
	Worst string
	Share float64
}

const (
	// minErrors is the smallest number of errors that affects the verdict. One broken link on a
	// quiet night is not an outage.
	minErrors = 3
	// sampleSize is the number of recent requests that decide whether all requests are failing.
	sampleSize = 10
	// recoveryMargin decides when an outage is over. See hasRecovered.
	recoveryMargin = 5
)

// verdict rates the responses. It returns the zero Verdict if there are too few errors to report.
func (rs *Responses) verdict() Verdict {
	requests, errors := rs.totals()
	if errors < minErrors {
		return Verdict{}
	}
	share := errors / requests
	if rs.hasRecovered(share) {
		return Verdict{}
	}
	// When an outage has just begun, the average of the whole minute understates it.
	if n, failed := rs.latestSample(); failed/n > 0.9 {
		requests, errors = n, failed
		share = failed / n
	}
	v := Verdict{Word: Degraded, Headline: SomeErrors, Since: rs.From.Add(time.Duration(rs.firstErrorSecond()) * time.Second)}
	switch {
	case share < 0.01:
		return Verdict{}
	case share > 0.9:
		v.Word, v.Headline = Down, headlineAllErrors
	case share >= 0.5:
		v.Word, v.Headline = Down, headlineMostErrors
	}
	v.Why = fmt.Sprintf("%.0f of the last %.0f responses were errors (%s)", errors, requests, formatPercent(share))
	switch {
	case rs.Worst != "" && rs.Share > 0.95:
		v.Why += ", all from " + rs.Worst
	case rs.Worst != "" && rs.Share > 0.5:
		v.Why += ", most from " + rs.Worst
	}
	return v
}

// second returns the counts of second i, or zeros if they are unknown. It never returns more
// errors than requests.
func (rs *Responses) second(i int) (requests, errors float64) {
	r, e := float64(rs.Requests[i]), float64(rs.Errors[i])
	if math.IsNaN(r) || math.IsNaN(e) {
		return 0, 0
	}
	return max(r, e), e
}

// totals adds up all seconds.
func (rs *Responses) totals() (requests, errors float64) {
	for i := range min(len(rs.Requests), len(rs.Errors)) {
		r, e := rs.second(i)
		requests += r
		errors += e
	}
	return requests, errors
}

// hasRecovered reports whether the errors, which made up the given share of the minute, have
// stopped. It looks for a run of the newest requests that has far fewer errors than that share
// predicts: the prediction must be at least recoveryMargin times (actual errors + 1). A single late
// failure therefore does not start a new outage.
func (rs *Responses) hasRecovered(share float64) bool {
	requests, errors := 0.0, 0.0
	for i := min(len(rs.Requests), len(rs.Errors)) - 1; i >= 0; i-- {
		r, e := rs.second(i)
		requests += r
		errors += e
		if requests*share >= recoveryMargin*(1+errors) {
			return true
		}
	}
	return false
}

// firstErrorSecond returns the index of the first second that has errors.
func (rs *Responses) firstErrorSecond() int {
	return max(slices.IndexFunc(rs.Errors, func(e float32) bool { return e > 0 }), 0)
}

// latestSample adds up the newest seconds until they contain sampleSize requests. It returns at
// least one request, so that callers can divide by the result.
func (rs *Responses) latestSample() (requests, errors float64) {
	for i := min(len(rs.Requests), len(rs.Errors)) - 1; i >= 0 && requests < sampleSize; i-- {
		r, e := rs.second(i)
		requests += r
		errors += e
	}
	return max(requests, 1), errors
}

// formatPercent formats a fraction from 0 to 1. Small fractions keep a decimal, and only 1 is shown
// as 100 %.
func formatPercent(share float64) string {
	v := 100 * share
	if v < 10 {
		return fmt.Sprintf("%.1f %%", v)
	}
	if share < 1 {
		v = min(math.Round(v), 99)
	}
	return fmt.Sprintf("%.0f %%", v)
}
