//go:build e2e

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/integration/loadgen"

	libraries "pingd/integration/clients"
)

// clientsCounts counts the outcomes of one library's increments.
type clientsCounts struct {
	Acked      int64 `json:"acked"`   // acknowledged increments
	Missing    int64 `json:"missing"` // acknowledged, but lost: not in the final value, or counted in Duplicates
	Duplicates int64 `json:"twice"`   // acknowledged with the same number as another increment
	// Unacked counts increments that are in the final value but were not acknowledged. They were
	// applied although the client saw an error, or the library retried them on its own. At most one
	// more was in flight when the round ended.
	Unacked int64 `json:"untold"`
	Errors  int64 `json:"errors"` // errors that the library returned to the application
}

// libraryRun is the result of one library in one round.
type libraryRun struct {
	clientsCounts
	faultAt, endAt time.Duration // measured from the start of the round
	gap            time.Duration // the longest time without an acknowledged write
	safeAfter      time.Duration // from the fault until writes resumed and no more were lost
	stuck          bool          // the library did not resume writing within --patience
}

// finish computes the counts and times by comparing the numbers that the library received, which t
// has recorded, with the final value of its counter.
func (run *libraryRun) finish(t *tally, final int64) {
	account := t.Account(final)
	failed, _ := t.Errors()
	run.clientsCounts = clientsCounts{Acked: account.Acked, Missing: account.Lost, Duplicates: account.Duplicates, Unacked: account.Unclaimed, Errors: failed}
	run.gap, run.safeAfter = t.recoveryTimes(run.faultAt, run.endAt, final)
}

// clientsResult sums all rounds of one combination of fault, library and system.
type clientsResult struct {
	Fault   string `json:"fault"`
	Library string `json:"library"`
	Version string `json:"version"`
	System  string `json:"system"`
	clientsCounts
	// Gaps are the longest times without an acknowledged write around the fault.
	Gaps []float64 `json:"gaps_ms"`
	// SafeAfter holds the times from the fault until writes resumed and no more were lost.
	SafeAfter []float64 `json:"again_ms"`
	// Stuck is the number of rounds in which the library did not resume writing until the node was
	// restarted, or did not resume at all.
	Stuck int `json:"rounds_stuck"`
}

func (result *clientsResult) add(run libraryRun) {
	result.Acked += run.Acked
	result.Missing += run.Missing
	result.Duplicates += run.Duplicates
	result.Unacked += run.Unacked
	result.Errors += run.Errors
	result.Gaps = append(result.Gaps, loadgen.Millis(run.gap))
	result.SafeAfter = append(result.SafeAfter, loadgen.Millis(run.safeAfter))
	if run.stuck {
		result.Stuck++
	}
}

// clientsRatio compares Redis with pingd for one fault and library. Each value is the median of the
// per-round ratios.
type clientsRatio struct {
	Fault     string  `json:"fault"`
	Library   string  `json:"library"`
	Gap       float64 `json:"gap"`
	SafeAfter float64 `json:"again"`
}

// resultFor returns the result for a fault, library and system, adding it if necessary.
func (r *clientsReport) resultFor(fault string, l *libraries.Library, system string) *clientsResult {
	i := slices.IndexFunc(r.Results, func(f *clientsResult) bool {
		return f.Fault == fault && f.Library == l.Name && f.System == system
	})
	if i >= 0 {
		return r.Results[i]
	}
	f := &clientsResult{Fault: fault, Library: l.Name, Version: l.Version(), System: system}
	r.Results = append(r.Results, f)
	return f
}

// totalMissing returns the number of increments that a system lost in all rounds.
func (r *clientsReport) totalMissing(system string) (sum int64) {
	for _, f := range r.Results {
		if f.System == system {
			sum += f.Missing
		}
	}
	return sum
}

// computeRatios sorts the results by fault, library and system, and fills in Ratios.
func (r *clientsReport) computeRatios() {
	faults, names := []string{}, []string{} // in the order of the measurement
	for _, f := range r.Results {
		if !slices.Contains(faults, f.Fault) {
			faults = append(faults, f.Fault)
		}
		if !slices.Contains(names, f.Library) {
			names = append(names, f.Library)
		}
	}
	rank := func(f *clientsResult) []int {
		return []int{slices.Index(faults, f.Fault), slices.Index(names, f.Library), slices.Index(clientsSystemNames, f.System)}
	}
	slices.SortStableFunc(r.Results, func(a, b *clientsResult) int { return slices.Compare(rank(a), rank(b)) })
	r.Ratios = nil
	// After sorting, each pingd result is followed by the Redis result for the same fault and library.
	for i := 1; i < len(r.Results); i++ {
		pingd, redis := r.Results[i-1], r.Results[i]
		if pingd.Fault != redis.Fault || pingd.Library != redis.Library {
			continue
		}
		r.Ratios = append(r.Ratios, clientsRatio{
			Fault: pingd.Fault, Library: pingd.Library,
			Gap: loadgen.Ratio(redis.Gaps, pingd.Gaps), SafeAfter: loadgen.Ratio(redis.SafeAfter, pingd.SafeAfter),
		})
	}
}

// versions lists each library once, with the version that its program reports.
func (r *clientsReport) versions() (list []string) {
	for _, f := range r.Results {
		if !slices.Contains(list, f.Version) {
			list = append(list, f.Version)
		}
	}
	return list
}

func (r *clientsReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	fmt.Fprintln(env.Stdout, "libraries:", strings.Join(r.versions(), ", "))
	t := table{Header: []string{
		"fault", "library", "system", "acked", "missing", "duplicates", "unacked", "errors",
		"gap min", "median", "max ms", "safe after min", "median", "max ms", "stuck",
	}}
	for _, f := range r.Results {
		row := []string{f.Fault, f.Library, f.System, formatCount(f.Acked), formatCount(f.Missing), formatCount(f.Duplicates), formatCount(f.Unacked), formatCount(f.Errors)}
		for _, times := range [][]float64{f.Gaps, f.SafeAfter} {
			row = append(row, formatMillis(slices.Min(times)), formatMillis(loadgen.Median(times)), formatMillis(slices.Max(times)))
		}
		t.Add(append(row, formatCount(f.Stuck))...)
	}
	if err := t.Write(env.Stdout); err != nil {
		return err
	}
	ratios := table{Header: []string{"fault", "library", "gap: redis / pingd", "safe after: redis / pingd"}}
	for _, x := range r.Ratios {
		ratios.Add(x.Fault, x.Library, fmt.Sprintf("%.1f", x.Gap), fmt.Sprintf("%.1f", x.SafeAfter))
	}
	return ratios.Write(env.Stdout)
}
