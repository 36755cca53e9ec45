package cli

import (
	"strings"
	"testing"
	"time"

	"pingd/kv/replica/consistency"
)

// "pingd status", answered by s1, warns about the data of s2. finding is the result for s2 in the
// last comparison of the stores, and status is what s2 reports about itself. want is a part of the
// warning, or empty for none. A rebuild is mentioned for a day.
func TestStatusWarnsOfDivergedData(t *testing.T) {
	now := time.Now()
	type status = consistency.NodeStatus
	for _, tc := range []struct {
		finding consistency.Finding
		status  status
		want    string
	}{
		{consistency.Agrees, status{State: consistency.Disputed}, ""},
		{consistency.NotCompared, status{}, ""},
		{consistency.Differs, status{State: consistency.Consistent}, "s2 differs from the majority's; it does not serve, and rebuilds itself"},
		{consistency.NotCompared, status{State: consistency.Diverged, Waiting: "why"}, "cannot rebuild itself yet: why"},
		{consistency.Differs, status{State: consistency.Rebuilding}, "s2 is being rebuilt"},
		{consistency.Undecided, status{}, "no majority agrees (s2)"},
		{consistency.Agrees, status{RebuiltAt: now.Add(-23 * time.Hour), KeptIn: "/d"}, "its old data is in /d"},
		{consistency.Agrees, status{RebuiltAt: now.Add(-25 * time.Hour)}, ""},
	} {
		report := &consistency.Report{Nodes: []consistency.NodeResult{{Name: "s1"}, {Name: "s2", Finding: tc.finding, Status: tc.status}}}
		var out strings.Builder
		printConsistency(&out, "s1", consistency.Status{Last: report}, now)
		if got := out.String(); !strings.Contains(got, tc.want) || (tc.want == "" && got != "") {
			t.Errorf("%s, %+v: %q, want %q", tc.finding, tc.status, got, tc.want)
		}
	}
}

// "pingd check --cluster" fails for every outcome other than Equal, and names the stores concerned.
func TestComparisonFailsUnlessAllStoresAreEqual(t *testing.T) {
	for outcome, want := range map[consistency.Outcome]string{
		consistency.Incomplete:      "not all stores were compared: s3",
		consistency.MinorityDiffers: "the data of s1 differs",
		consistency.NoMajority:      "first bring back or upgrade s3",
		"unknown outcome":           "not all stores were compared",
	} {
		err := comparisonError(&consistency.Report{Outcome: outcome, Nodes: []consistency.NodeResult{
			{Name: "s1", Finding: consistency.Differs}, {Name: "s2", Finding: consistency.Undecided}, {Name: "s3", Finding: consistency.NotCompared},
		}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", outcome, err, want)
		}
	}
}
