package lincheck

import (
	"fmt"
	"time"
)

// Outcome is what a client knows about an operation after its reply or timeout.
type Outcome int

// The outcomes. The zero value is Unknown, which is also the state before a reply.
const (
	Unknown  Outcome = iota // it takes effect at any time after it began, or never
	Answered                // it took effect between Begin and End
	Refused                 // it never takes effect
)

// String returns the name of the outcome.
func (o Outcome) String() string {
	return [...]string{"unknown", "answered", "refused"}[o]
}

// sinceStart is the time since start, which all histories of a test share.
func sinceStart(start time.Time) time.Duration { return time.Since(start) }

// maxViolations is the number of violations that one check reports at most.
const maxViolations = 10

// violations collects the errors of one check.
type violations struct{ list []error }

func (c *violations) add(format string, args ...any) {
	if len(c.list) < maxViolations {
		c.list = append(c.list, fmt.Errorf(format, args...))
	}
}
