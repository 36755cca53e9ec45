package ratelimit

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Rate is a limit of requests per client. The zero value is no limit.
type Rate struct {
	// Every is the time it takes to refill the bucket by one request.
	Every time.Duration
	// Burst is the number of requests that may come at once.
	Burst int
}

// maxRefill limits the time to refill an empty bucket. A client's debt can reach several times that
// duration (maxDebtInBuckets), which must still fit in a time.Duration.
const maxRefill = 365 * 24 * time.Hour

// ParseRate reads "100/s", "6000/m" or "5/h", optionally followed by " burst=200". The
// default burst is the number of requests per second, at least 1.
func ParseRate(text string) (r Rate, err error) {
	fail := func() (Rate, error) {
		return Rate{}, fmt.Errorf("%q is not a rate such as 100/s, 6000/m or 5/h, optionally followed by burst=N", text)
	}
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > 2 {
		return fail()
	}
	count, unit, _ := strings.Cut(words[0], "/")
	n, err := strconv.Atoi(count)
	per := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}[unit]
	if err != nil || n < 1 || n > 1_000_000 || per == 0 {
		return fail()
	}
	every := per / time.Duration(n)
	r = Rate{Every: every, Burst: max(1, int(time.Second/every))}
	if len(words) == 2 {
		burst, ok := strings.CutPrefix(words[1], "burst=")
		r.Burst, err = strconv.Atoi(burst)
		if !ok || err != nil || r.Burst < 1 || r.Burst > 1_000_000 {
			return fail()
		}
	}
	if r.Every > maxRefill/time.Duration(r.Burst) {
		return Rate{}, fmt.Errorf("%q: refilling the burst would take more than a year", text)
	}
	return r, nil
}

// maxDebt returns the debt of a client whose bucket is empty.
func (r Rate) maxDebt() time.Duration { return r.Every * time.Duration(r.Burst) }

// RetryAfter rounds a wait up to whole seconds, for the Retry-After header.
func RetryAfter(wait time.Duration) int { return int((wait + time.Second - 1) / time.Second) }
