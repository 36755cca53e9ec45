//go:build e2e

package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// Each case makes one flag of "bench tutorial" invalid. Its key is part of the expected error.
func TestTutorialValidate(t *testing.T) {
	good := tutorialCommand{For: time.Second, Clients: []int{50, 1}, Rounds: 1, DownAfter: time.Second, Poll: time.Second, Faults: tutorialFaults, Only: tutorialStacks}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for want, invalidate := range map[string]func(*tutorialCommand){
		"--only=nginx":     func(c *tutorialCommand) { c.Only = []string{"nginx"} },
		"--faults=sink":    func(c *tutorialCommand) { c.Faults = []string{"sink"} },
		"must be positive": func(c *tutorialCommand) { c.Clients = []int{50, 0} },
		"--down-after":     func(c *tutorialCommand) { c.DownAfter = 0 },
		"--clients, --for": func(c *tutorialCommand) { c.Clients = nil },
	} {
		bad := good
		invalidate(&bad)
		if err := bad.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
}

// sampleTutorialReport returns a report with the given results for pingd. The tutorial's stack has
// 100 visits/s, 500 MiB, a startup time of 2 s and a gap of 30 s.
func sampleTutorialReport(speed, memory, first, gap float64, lost int64) *tutorialReport {
	return &tutorialReport{
		Visits: []stackVisits{
			{Stack: "tutorial", Clients: 50, Rate: 100, Duplicates: 7},
			{Stack: "pingd", Clients: 50, Rate: speed},
			{Stack: "tutorial", Clients: 1, Rate: 1},
			{Stack: "pingd", Clients: 1, Rate: 1}, // not used for the targets
		},
		Sizes:  []stackSize{{Stack: "tutorial", Memory: 500, FirstResponse: 2}, {Stack: "pingd", Memory: memory, FirstResponse: first}},
		Faults: []stackFault{{Stack: "tutorial", Gap: 30, Lost: 9}, {Stack: "pingd", Gap: gap, Lost: lost}, {Stack: "pingd", Gap: gap / 2, Joined: 0.1}},
	}
}

// Each case just misses one target. The arguments are pingd's visits/s, MiB, seconds to the first
// response, longest gap in seconds and lost visits. Without both stacks there are no targets.
func TestTutorialTargets(t *testing.T) {
	for name, c := range map[string]struct {
		report *tutorialReport
		missed string // the prefix of the target that is missed
	}{
		"all met":      {sampleTutorialReport(2000, 50, 1, 0.49, 0), ""},
		"slow":         {sampleTutorialReport(1999, 50, 1, 0.49, 0), "visits/s"},
		"big":          {sampleTutorialReport(2000, 51, 1, 0.49, 0), "memory"},
		"late":         {sampleTutorialReport(2000, 50, 1.1, 0.49, 0), "first"},
		"gap":          {sampleTutorialReport(2000, 50, 1, 0.5, 0), "longest"},
		"lost":         {sampleTutorialReport(2000, 50, 1, 0.49, 1), "visits lost"},
		"pingd only":   {&tutorialReport{Sizes: []stackSize{{Stack: "pingd"}}}, "no targets"},
		"nothing done": {&tutorialReport{}, "no targets"},
	} {
		c.report.compareTargets()
		if c.missed == "no targets" {
			if c.report.Targets != nil {
				t.Errorf("%s: %+v although a stack is missing", name, c.report.Targets)
			}
			continue
		}
		var missed []string
		for _, target := range c.report.Targets {
			if !target.Met {
				missed = append(missed, target.What)
			}
		}
		asExpected := missed == nil
		if c.missed != "" {
			asExpected = len(missed) == 1 && strings.HasPrefix(missed[0], c.missed)
		}
		if len(c.report.Targets) != 5 || !asExpected {
			t.Errorf("%s: missed %q of %+v", name, missed, c.report.Targets)
		}
	}
}

// medianVisits takes the median of rates and times, and the sum of counts.
func TestTutorialMedians(t *testing.T) {
	got := medianVisits([]stackVisits{
		{Stack: "s", Clients: 50, Rate: 3, P50: 1, P99: 9, CPU: 2, Acked: 1, Duplicates: 1},
		{Stack: "s", Clients: 50, Rate: 1, P50: 3, P99: 7, CPU: 1, Acked: 2, Errors: 1},
		{Stack: "s", Clients: 50, Rate: 2, P50: 2, P99: 8, CPU: 3, Acked: 3, Errors: 1},
	})
	if want := (stackVisits{Stack: "s", Clients: 50, Rate: 2, P50: 2, P99: 8, CPU: 2, Acked: 6, Duplicates: 1, Errors: 2}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// The report shows which targets are met, as a table and as JSON.
func TestTutorialPrints(t *testing.T) {
	report := sampleTutorialReport(1999, 50, 1, 0.49, 0)
	report.compareTargets()
	var text, object bytes.Buffer
	if err := report.print(&session{Stdout: &text}); err != nil {
		t.Fatal(err)
	}
	words := strings.Join(strings.Fields(text.String()), " ")
	for _, want := range []string{"visits/s, pingd / tutorial at least 20 19.99 MISSED", "first response, s at most 1 1.00 met", "pingd 0.24 0 0 0 0 0.10"} {
		if !strings.Contains(words, want) {
			t.Errorf("no %q in:\n%s", want, &text)
		}
	}
	if err := report.print(&session{Stdout: &object, Flags: Flags{JSON: true}}); err != nil {
		t.Fatal(err)
	}
	var decoded tutorialReport
	if err := json.Unmarshal(object.Bytes(), &decoded); err != nil || len(decoded.Targets) != 5 || decoded.Targets[0].Met {
		t.Errorf("%v, %+v", err, decoded.Targets)
	}
}
