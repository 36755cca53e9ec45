//go:build e2e

package main

import (
	"fmt"
	"slices"

	"pingd/integration/loadgen"
)

// tutorialTarget is a goal that pingd should meet compared with the tutorial's stack, which
// consists of HAProxy, gunicorn, Redis, Sentinel and etcd.
type tutorialTarget struct {
	What string  `json:"what"`
	Want string  `json:"want"`
	Got  float64 `json:"got"`
	Met  bool    `json:"met"`
}

// The targets.
const (
	wantRate          = 20.0 // ratio of visits/s to the tutorial's, at the first value of --clients
	wantMemory        = 0.1  // ratio of memory to the tutorial's
	wantFirstResponse = 1.0  // seconds
	wantGap           = 0.5  // seconds
)

// compareTargets fills in Targets. It does nothing unless both stacks were measured.
func (r *tutorialReport) compareTargets() {
	sizes, visits := map[string]stackSize{}, map[string]stackVisits{}
	for _, s := range r.Sizes {
		sizes[s.Stack] = s
	}
	for _, v := range slices.Backward(r.Visits) { // backward, so that the first value of --clients wins
		visits[v.Stack] = v
	}
	tutorial, pingd := sizes["tutorial"], sizes["pingd"]
	if tutorial.Stack == "" || pingd.Stack == "" {
		return
	}
	longest, lost := 0.0, 0.0
	for _, f := range r.Faults {
		if f.Stack == "pingd" {
			longest = max(longest, f.Gap)
			lost += float64(f.Lost)
		}
	}
	for _, v := range r.Visits {
		if v.Stack == "pingd" {
			lost += float64(v.Duplicates)
		}
	}
	speed := visits["pingd"].Rate / visits["tutorial"].Rate
	memory := pingd.Memory / tutorial.Memory
	r.Targets = []tutorialTarget{
		{What: "visits/s, pingd / tutorial", Want: fmt.Sprintf("at least %g", wantRate), Got: speed, Met: speed >= wantRate},
		{What: "memory, pingd / tutorial", Want: fmt.Sprintf("at most %g", wantMemory), Got: memory, Met: memory <= wantMemory},
		{What: "first response, s", Want: fmt.Sprintf("at most %g", wantFirstResponse), Got: pingd.FirstResponse, Met: pingd.FirstResponse <= wantFirstResponse},
		{What: "longest gap of all faults, s", Want: fmt.Sprintf("below %g", wantGap), Got: longest, Met: longest < wantGap},
		{What: "visits lost or duplicated", Want: "0", Got: lost, Met: lost == 0},
	}
}

func (r *tutorialReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	visits := table{Header: []string{"clients", "stack", "visits/s", "p50 ms", "p99 ms", "CPU ms/visit", "acked", "duplicates", "errors"}}
	for _, v := range r.Visits {
		visits.Add(formatCount(v.Clients), v.Stack, formatRate(v.Rate), formatMillis(v.P50), formatMillis(v.P99), formatMillis(v.CPU), formatCount(v.Acked), formatCount(v.Duplicates), formatCount(v.Errors))
	}
	sizes := table{Header: []string{"stack", "processes", "memory MiB", "after load", "first response s"}}
	for _, s := range r.Sizes {
		sizes.Add(s.Stack, formatCount(s.Processes), formatRate(s.Memory), formatRate(s.MemoryAfterLoad), fmt.Sprintf("%.2f", s.FirstResponse))
	}
	faults := table{Header: []string{"fault", "stack", "longest gap s", "acked", "lost", "duplicates", "errors", "first response of new app s"}}
	for _, f := range r.Faults {
		joined := ""
		if f.Joined > 0 {
			joined = fmt.Sprintf("%.2f", f.Joined)
		}
		faults.Add(f.Fault, f.Stack, fmt.Sprintf("%.2f", f.Gap), formatCount(f.Acked), formatCount(f.Lost), formatCount(f.Duplicates), formatCount(f.Errors), joined)
	}
	targets := table{Header: []string{"target", "want", "got", ""}}
	for _, t := range r.Targets {
		met := "met"
		if !t.Met {
			met = "MISSED"
		}
		targets.Add(t.What, t.Want, fmt.Sprintf("%.2f", t.Got), met)
	}
	for _, t := range []*table{&visits, &sizes, &faults, &targets} {
		if len(t.Rows) == 0 {
			continue
		}
		fmt.Fprintln(env.Stdout)
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	return nil
}

// medianVisits summarizes the rounds of one stack.
func medianVisits(rounds []stackVisits) stackVisits {
	of := func(field func(stackVisits) float64) float64 {
		var values []float64
		for _, r := range rounds {
			values = append(values, field(r))
		}
		return loadgen.Median(values)
	}
	f := stackVisits{Stack: rounds[0].Stack, Clients: rounds[0].Clients}
	f.Rate = of(func(f stackVisits) float64 { return f.Rate })
	f.P50 = of(func(f stackVisits) float64 { return f.P50 })
	f.P99 = of(func(f stackVisits) float64 { return f.P99 })
	f.CPU = of(func(f stackVisits) float64 { return f.CPU })
	for _, r := range rounds {
		f.Acked += r.Acked
		f.Duplicates += r.Duplicates
		f.Errors += r.Errors
	}
	return f
}
