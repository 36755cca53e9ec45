package acme

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"golang.org/x/crypto/acme"
)

// scheduleKey is the key of the shared schedule. Older versions ignore it and count failures per
// proxy.
const scheduleKey = acmePrefix + "schedule"

// schedule has an entry for each host name whose last order failed or for which the CA was asked
// for a renewal time.
type schedule map[string]scheduleEntry

// scheduleEntry records when to order the certificate for one name. Times are in Unix seconds.
type scheduleEntry struct {
	Failed   int   `json:"failed,omitempty"` // consecutive failures
	FailedAt int64 `json:"at,omitempty"`     // time of the last failure
	RetryAt  int64 `json:"next,omitempty"`   // earliest time of the next order
	// Certificate is the certificateID of the certificate to which RenewAt and AskAt refer.
	Certificate string `json:"certificate,omitempty"`
	RenewAt     int64  `json:"renew,omitempty"` // renewal time suggested by the CA, or 0
	AskAt       int64  `json:"ask,omitempty"`   // when to ask the CA again
}

// parseSchedule parses a schedule from the store. It returns an empty schedule for invalid text.
func parseSchedule(text string) schedule {
	s := schedule{}
	if json.Unmarshal([]byte(text), &s) != nil {
		return schedule{}
	}
	return s
}

func (s schedule) String() string {
	text, _ := json.Marshal(s) // cannot fail for strings and numbers
	return string(text)
}

// isDue reports whether a name needs a new certificate. c is its current certificate, or nil.
func (s schedule) isDue(name string, c *tls.Certificate, now time.Time) bool {
	if c == nil {
		return true
	}
	notBefore, notAfter := c.Leaf.NotBefore, c.Leaf.NotAfter
	if e := s[name]; e.RenewAt > 0 && e.Certificate == certificateID(c.Leaf) {
		// Renew when a tenth of the lifetime is left at the latest, even if the CA suggests a later
		// time.
		return now.Unix() >= e.RenewAt || now.After(notAfter.Add(-notAfter.Sub(notBefore)/10))
	}
	return needsRenewal(notBefore, notAfter, now)
}

// maxFailing is the number of names that may fail within an hour before orders pause. Let's Encrypt
// allows an account 300 orders in three hours.
const maxFailing = 50

// recentFailures returns the number of names whose orders failed within the last hour.
func (s schedule) recentFailures(now time.Time) (n int) {
	for _, e := range s {
		if e.Failed > 0 && e.FailedAt > now.Add(-time.Hour).Unix() {
			n++
		}
	}
	return n
}

// recordFailure records a failed order and returns the delay before the next attempt. The more
// names are failing, the longer each waits, so that they leave room under maxFailing for other
// names.
func (s schedule) recordFailure(name string, now time.Time, err error) (wait time.Duration) {
	e := s[name]
	e.Failed++
	e.FailedAt = now.Unix()
	s[name] = e
	const delayPerFailingName = 2 * time.Minute
	otherFailingNames := s.recentFailures(now) - 1
	wait = max(retryDelay(e.Failed), time.Duration(otherFailingNames)*delayPerFailingName)
	var refused *acme.Error
	if errors.As(err, &refused) {
		if retryAfter, limited := acme.RateLimit(refused); limited {
			wait = max(wait, time.Hour, retryAfter)
		}
	}
	e.RetryAt = now.Add(wait).Unix()
	s[name] = e
	return wait
}

func (s schedule) clone() schedule {
	if s == nil {
		return schedule{}
	}
	return maps.Clone(s)
}
