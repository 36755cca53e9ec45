//go:build e2e

package main

import (
	"context"
	"time"

	"pingd/integration/loadgen"
)

// stackVisits is one stack under a number of clients, medians of the rounds.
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

// stackSize is the memory of an idle stack, and how soon it answers.
type stackSize struct {
	Stack     string  `json:"stack"`
	Processes int     `json:"processes"`
	Memory    float64 `json:"memory_mib"`   // proportional set size of all
	Loaded    float64 `json:"loaded_mib"`   // the same after the rounds
	First     float64 `json:"first_answer"` // seconds after all processes are started at once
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
	Joined     float64 `json:"joined_s,omitempty"` // of add-app: from registered to its first answer
}

// Visit runs one round of visits to the tutorial's view.
func (s *stack) Visit(ctx context.Context, clients int, takes time.Duration) (f stackVisits, err error) {
	base, _, err := loadgen.VisitOnce(ctx, s.url, visitTimeout)
	if err != nil {
		return f, err
	}
	before, err := s.cpu()
	if err != nil {
		return f, err
	}
	rec := loadgen.NewRecorder(base)
	h, err := loadgen.Visits{URLs: []string{s.url}, Clients: clients, For: takes, Timeout: visitTimeout}.Run(ctx, rec)
	if err != nil {
		return f, err
	}
	during := rec.Since()
	after, err := s.cpu()
	if err != nil {
		return f, err
	}
	a := rec.Account(1 << 62)
	result := loadgen.NewResult(h, during)
	errs, _ := rec.Errors()
	return stackVisits{
		Stack: s.Name, Clients: clients, Rate: result.Ops, P50: result.P50, P99: result.P99,
		CPU: loadgen.Millis(after-before) / float64(max(1, a.Acked)), Acked: a.Acked, Duplicates: a.Duplicates, Errors: errs,
	}, nil
}
