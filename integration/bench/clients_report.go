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

// clientsCounts says what became of a library's increments.
type clientsCounts struct {
	Acked   int64 `json:"acked"`   // acknowledged increments
	Missing int64 `json:"missing"` // of those, not in the final value, or with another's number
	Twice   int64 `json:"twice"`   // of those, with a number that another one has
	// Untold are in the final value and were not acknowledged: increments that happened
	// although the client saw an error, those that a library repeated by itself, and at
	// most one that was under way at the end of a round.
	Untold int64 `json:"untold"`
	Errors int64 `json:"errors"` // that the application saw
}

// libraryRun is what one library saw of one fault.
type libraryRun struct {
	clientsCounts
	fault, end time.Duration // of its run
	gap, again time.Duration
	stuck      bool
}

// close compares the numbers that a library received with the final value.
func (s *libraryRun) close(t *tally, final int64) {
	a := t.Account(final)
	failed, _ := t.Errors()
	s.clientsCounts = clientsCounts{Acked: a.Acked, Missing: a.Lost, Twice: a.Duplicates, Untold: a.Unclaimed, Errors: failed}
	s.gap, s.again = t.around(s.fault, s.end, final)
}

// clientsFigure is one library at one system under one fault, over all rounds.
type clientsFigure struct {
	Fault   string `json:"fault"`
	Library string `json:"library"`
	Version string `json:"version"`
	System  string `json:"system"`
	clientsCounts
	// Gaps are the longest times without an acknowledged write around the fault.
	Gaps []float64 `json:"gaps_ms"`
	// Agains are the times from the fault until writes were acknowledged again, and
	// for good.
	Agains []float64 `json:"again_ms"`
	// Stuck is the number of rounds in which the library did not write again until the
	// node was back, or at all.
	Stuck int `json:"rounds_stuck"`
}

func (f *clientsFigure) add(s libraryRun) {
	f.Acked += s.Acked
	f.Missing += s.Missing
	f.Twice += s.Twice
	f.Untold += s.Untold
	f.Errors += s.Errors
	f.Gaps = append(f.Gaps, loadgen.Millis(s.gap))
	f.Agains = append(f.Agains, loadgen.Millis(s.again))
	if s.stuck {
		f.Stuck++
	}
}

// clientsRatio compares the systems as one library saw them, in the median of the rounds'
// own ratios.
type clientsRatio struct {
	Fault   string  `json:"fault"`
	Library string  `json:"library"`
	Gap     float64 `json:"gap"`
	Again   float64 `json:"again"`
}

// figure returns the row of one library, and adds it if there is none.
func (r *clientsReport) figure(fault string, l *libraries.Library, system string) *clientsFigure {
	i := slices.IndexFunc(r.Figures, func(f *clientsFigure) bool {
		return f.Fault == fault && f.Library == l.Name && f.System == system
	})
	if i >= 0 {
		return r.Figures[i]
	}
	f := &clientsFigure{Fault: fault, Library: l.Name, Version: l.Version(), System: system}
	r.Figures = append(r.Figures, f)
	return f
}

// missing sums what a system lost.
func (r *clientsReport) missing(system string) (sum int64) {
	for _, f := range r.Figures {
		if f.System == system {
			sum += f.Missing
		}
	}
	return sum
}

// compare fills Ratios and sorts the rows of each library together.
func (r *clientsReport) compare() {
	faults, names := []string{}, []string{} // in the order of the measurement
	for _, f := range r.Figures {
		if !slices.Contains(faults, f.Fault) {
			faults = append(faults, f.Fault)
		}
		if !slices.Contains(names, f.Library) {
			names = append(names, f.Library)
		}
	}
	rank := func(f *clientsFigure) []int {
		return []int{slices.Index(faults, f.Fault), slices.Index(names, f.Library), slices.Index(clientsSystems, f.System)}
	}
	slices.SortStableFunc(r.Figures, func(a, b *clientsFigure) int { return slices.Compare(rank(a), rank(b)) })
	r.Ratios = nil
	for i := 1; i < len(r.Figures); i++ {
		we, they := r.Figures[i-1], r.Figures[i]
		if we.Fault != they.Fault || we.Library != they.Library {
			continue
		}
		r.Ratios = append(r.Ratios, clientsRatio{we.Fault, we.Library, loadgen.Ratio(they.Gaps, we.Gaps), loadgen.Ratio(they.Agains, we.Agains)})
	}
}

// versions lists each library once, with the version that its program reports.
func (r *clientsReport) versions() (list []string) {
	for _, f := range r.Figures {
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
	t := table{Head: []string{
		"fault", "library", "system", "acked", "missing", "numbers twice", "untold", "errors",
		"gap min", "median", "max ms", "again min", "median", "max ms", "stuck",
	}}
	for _, f := range r.Figures {
		row := []string{f.Fault, f.Library, f.System, formatCount(f.Acked), formatCount(f.Missing), formatCount(f.Twice), formatCount(f.Untold), formatCount(f.Errors)}
		for _, times := range [][]float64{f.Gaps, f.Agains} {
			row = append(row, formatMillis(slices.Min(times)), formatMillis(loadgen.Median(times)), formatMillis(slices.Max(times)))
		}
		t.Add(append(row, formatCount(f.Stuck))...)
	}
	if err := t.Write(env.Stdout); err != nil {
		return err
	}
	ratios := table{Head: []string{"fault", "library", "gap: redis / pingd", "again: redis / pingd"}}
	for _, x := range r.Ratios {
		ratios.Add(x.Fault, x.Library, fmt.Sprintf("%.1f", x.Gap), fmt.Sprintf("%.1f", x.Again))
	}
	return ratios.Write(env.Stdout)
}
