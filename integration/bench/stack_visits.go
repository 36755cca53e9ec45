//go:build e2e

package main

import (
	"context"
	"time"

	"pingd/integration/loadgen"
)

// stackVisits is the result of one stack with one number of clients. Rates and times are medians of
// the rounds. A stack is a proxy, applications that count visits, and a replicated store: either
// pingd or the separate programs that it replaces.
type stackVisits struct {
	Stack      string  `json:"stack"`
	Clients    int     `json:"clients"`
	Rate       float64 `json:"visits_per_s"`
	P50        float64 `json:"p50_ms"`
	P99        float64 `json:"p99_ms"`
	CPU        float64 `json:"cpu_ms_per_visit"` // of all processes of the stack
	Acked      int64   `json:"acked"`            // over all rounds
	Duplicates int64   `json:"duplicates"`
	Errors     int64   `json:"errors"`
}

// stackSize holds the memory use and the startup time of a stack.
type stackSize struct {
	Stack           string  `json:"stack"`
	Processes       int     `json:"processes"`
	Memory          float64 `json:"memory_mib"`   // proportional set size of all processes when idle
	MemoryAfterLoad float64 `json:"loaded_mib"`   // the same after the rounds
	FirstResponse   float64 `json:"first_answer"` // seconds after all processes are started at once
}

// stackFault is the result of one fault.
type stackFault struct {
	Fault      string  `json:"fault"`
	Stack      string  `json:"stack"`
	Gap        float64 `json:"gap_s"`
	Acked      int64   `json:"acked"`
	Lost       int64   `json:"lost"`
	Duplicates int64   `json:"duplicates"`
	Errors     int64   `json:"errors"`
	Joined     float64 `json:"joined_s,omitempty"` // for add-app: seconds from registration to first response
}

// MeasureVisits runs one round of visits to the stack's url. The counter's final value is not read,
// so only duplicate numbers are detected.
func (s *stack) MeasureVisits(ctx context.Context, clients int, duration time.Duration) (f stackVisits, err error) {
	base, _, err := loadgen.VisitOnce(ctx, s.url, visitTimeout)
	if err != nil {
		return f, err
	}
	before, err := s.cpuTime()
	if err != nil {
		return f, err
	}
	rec := loadgen.NewRecorder(base)
	latencies, err := loadgen.Visits{URLs: []string{s.url}, Clients: clients, For: duration, Timeout: visitTimeout}.Run(ctx, rec)
	if err != nil {
		return f, err
	}
	elapsed := rec.Since()
	after, err := s.cpuTime()
	if err != nil {
		return f, err
	}
	a := rec.Account(unknownFinalValue)
	result := loadgen.NewResult(latencies, elapsed)
	errs, _ := rec.Errors()
	return stackVisits{
		Stack: s.Name, Clients: clients, Rate: result.Ops, P50: result.P50, P99: result.P99,
		CPU: loadgen.Millis(after-before) / float64(max(1, a.Acked)), Acked: a.Acked, Duplicates: a.Duplicates, Errors: errs,
	}, nil
}
