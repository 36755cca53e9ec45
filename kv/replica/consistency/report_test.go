package consistency

import (
	"flag"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// TestJudgeAgainstModel draws clusters and hashes, and compares judge with a model that counts the
// nodes that agree with each node. An empty hash stands for a node without a result. A node agrees
// if all hashes are equal or its hash has a majority of the voters. Otherwise it differs if another
// hash has a majority, and is undecided if there is another hash but no majority.
func TestJudgeAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var report Report
		voters := 0
		for i := range rapid.IntRange(1, 7).Draw(t, "members") {
			n := NodeResult{
				Name:  strconv.Itoa(i),
				Voter: i == 0 || rapid.IntRange(0, 3).Draw(t, "voter") > 0,
				Hash:  rapid.SampledFrom([]string{"a", "a", "a", "b", "c", ""}).Draw(t, "hash"),
			}
			if n.Voter {
				voters++
			}
			report.Nodes = append(report.Nodes, n)
		}
		hasMajority := func(hash string) bool {
			agreeing := 0
			for _, n := range report.Nodes {
				if n.Voter && n.Hash == hash {
					agreeing++
				}
			}
			return hash != "" && agreeing >= 2 && 2*agreeing > voters
		}
		report.judge()
		allEqual := len(report.Nodes) > 1
		for _, n := range report.Nodes {
			allEqual = allEqual && n.Hash != "" && n.Hash == report.Nodes[0].Hash
		}
		if allEqual != (report.Outcome == Equal) {
			t.Fatalf("outcome %s", report.Outcome)
		}
		for _, n := range report.Nodes {
			want := NotCompared
			for _, other := range report.Nodes {
				differ := n.Hash != "" && other.Hash != "" && n.Hash != other.Hash
				if differ && hasMajority(other.Hash) {
					want = Differs
					break
				}
				if differ {
					want = Undecided
				}
			}
			if allEqual || hasMajority(n.Hash) {
				want = Agrees
			}
			if n.Finding != want {
				t.Fatalf("node %s: %s, want %s", n.Name, n.Finding, want)
			}
		}
	})
}

// TestTransitions checks the table in the package comment. Each row lists the next state after
// these events: agrees with the majority, differs from it, differs without a majority, installs a
// snapshot, becomes the only member.
func TestTransitions(t *testing.T) {
	for from, row := range map[State][5]State{
		Unverified: {Consistent, Diverged, Disputed, Unverified, Unverified},
		Consistent: {Consistent, Diverged, Disputed, Unverified, Unverified},
		Disputed:   {Consistent, Diverged, Disputed, Disputed, Unverified},
		Diverged:   {Consistent, Diverged, Diverged, Diverged, Unverified},
		Rebuilding: {Consistent, Diverged, Disputed, Rebuilding, Unverified},
	} {
		for e, want := range row {
			if got := from.after(event(e)); got != want {
				t.Errorf("%s after event %d is %s, want %s", from, e, got, want)
			}
		}
	}
}
