package acme

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"golang.org/x/crypto/acme"
)

// scheduleKey has what all proxies together know about the next orders, as a schedule in JSON.
// Versions before it count the failures of each proxy.
const scheduleKey = acmePrefix + "schedule"

// schedule has an entry for each name that failed or whose authority suggests a time.
type schedule map[string]entry

// entry is what is planned for a name. Times are Unix seconds.
type entry struct {
	Failed int   `json:"failed,omitempty"` // consecutive failures
	At     int64 `json:"at,omitempty"`     // time of the last one
	Next   int64 `json:"next,omitempty"`   // no order before
	// Certificate is the identifier of the one that the following are for (RFC 9773 section
	// 4.1).
	Certificate string `json:"certificate,omitempty"`
	Renew       int64  `json:"renew,omitempty"` // time suggested by the authority, 0: none
	Ask         int64  `json:"ask,omitempty"`   // when to ask it again
}

// parseSchedule reads a schedule from the store. A damaged one is empty.
func parseSchedule(text string) schedule {
	s := schedule{}
	if json.Unmarshal([]byte(text), &s) != nil {
		return schedule{}
	}
	return s
}

func (s schedule) String() string {
	text, _ := json.Marshal(s) // strings and numbers: does not fail
	return string(text)
}

// renews reports whether the certificate for a name must be obtained now.
func (s schedule) renews(name string, c *tls.Certificate, now time.Time) bool {
	if c == nil {
		return true
	}
	begins, ends := c.Leaf.NotBefore, c.Leaf.NotAfter
	if e := s[name]; e.Renew > 0 && e.Certificate == identifier(c.Leaf) {
		// Never in the last tenth of its lifetime, whatever the authority says.
		return now.Unix() >= e.Renew || now.After(ends.Add(-ends.Sub(begins)/10))
	}
	return needsRenewal(begins, ends, now)
}

// maxFailing is the number of names whose orders may fail within an hour. Let's Encrypt allows an
// account 300 orders in three hours.
const maxFailing = 50

// failing returns how many names failed within the last hour.
func (s schedule) failing(now time.Time) (n int) {
	for _, e := range s {
		if e.Failed > 0 && e.At > now.Add(-time.Hour).Unix() {
			n++
		}
	}
	return n
}

// fail records a failed order. The more names fail, the longer each waits, so that others get
// their turn within maxFailing.
func (s schedule) fail(name string, now time.Time, err error) (wait time.Duration) {
	e := s[name]
	e.Failed++
	e.At = now.Unix()
	s[name] = e
	wait = max(retryDelay(e.Failed), time.Duration(s.failing(now)-1)*2*time.Minute)
	var refused *acme.Error
	if errors.As(err, &refused) {
		if asked, limited := acme.RateLimit(refused); limited {
			wait = max(wait, time.Hour, asked)
		}
	}
	e.Next = now.Add(wait).Unix()
	s[name] = e
	return wait
}

func (s schedule) clone() schedule {
	if s == nil {
		return schedule{}
	}
	return maps.Clone(s)
}
