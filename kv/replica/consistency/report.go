package consistency

import (
	"slices"
	"time"
)

// Outcome is the result of a comparison for the entire cluster.
type Outcome string

const (
	// Equal means that every member was compared and that all hold the same data.
	Equal Outcome = "equal"
	// Incomplete means that no difference was found, but that some member was not compared.
	Incomplete Outcome = "incomplete"
	// MinorityDiffers means that a majority of the voters agrees and that some node differs.
	MinorityDiffers Outcome = "minority_differs"
	// NoMajority means that nodes differ and that no majority of the voters agrees.
	NoMajority Outcome = "no_majority"
)

// Finding is the result of a comparison for one node.
type Finding string

const (
	// Agrees means that the node has the hash of the majority.
	Agrees Finding = "agrees"
	// Differs means that the node's hash differs from the majority's.
	Differs Finding = "differs"
	// Undecided means that the hashes differ and that no hash has a majority.
	Undecided Finding = "undecided"
	// NotCompared means that the node has no hash, or that too few other nodes have one.
	NotCompared Finding = "not_compared"
)

// Report is the result of a comparison. It does not change once it is published.
type Report struct {
	Round   uint64       `json:"round,string"` // random, never 0
	Time    time.Time    `json:"time"`
	Index   uint64       `json:"index"` // log index of the marker; 0 if no node has hashed its data
	Outcome Outcome      `json:"outcome"`
	Nodes   []NodeResult `json:"nodes"` // all members
}

// NodeResult is one member's part of a Report.
type NodeResult struct {
	Name    string  `json:"name"`
	Voter   bool    `json:"voter"`
	Finding Finding `json:"finding"`
	Reason  string  `json:"reason,omitempty"` // why it was not compared
	Hash    string  `json:"hash,omitempty"`   // empty if it has none
	Keys    uint64  `json:"keys"`
	// WorkSeconds is how long the node hashed, without its pauses.
	WorkSeconds float64 `json:"work_seconds"`

	// Status is the node's status when the comparison began. The leader's copy of the report has
	// later statuses of a node that is Diverged or Rebuilding.
	Status NodeStatus `json:"status,omitzero"`
}

// Names returns the names of the nodes that have the given finding.
func (r *Report) Names(f Finding) []string {
	var names []string
	for _, n := range r.Nodes {
		if n.Finding == f {
			names = append(names, n.Name)
		}
	}
	return names
}

// Mismatch reports whether two nodes have different hashes.
func (r *Report) Mismatch() bool { return r.Outcome == MinorityDiffers || r.Outcome == NoMajority }

// confirms reports whether r shows the same mismatch as an earlier report.
func (r *Report) confirms(earlier *Report) bool {
	return slices.Equal(r.Names(Differs), earlier.Names(Differs)) && slices.Equal(r.Names(Undecided), earlier.Names(Undecided))
}

// longestHashTime returns the longest time that any node spent hashing.
func (r *Report) longestHashTime() time.Duration {
	longest := 0.0
	for _, n := range r.Nodes {
		longest = max(longest, n.WorkSeconds)
	}
	return time.Duration(longest * float64(time.Second))
}

// judge sets the findings and the outcome from the hashes.
//
// A majority is more than half of all voters, including the voters that have no hash, and at
// least two nodes. Members without a vote are judged but do not count: their data is a recent copy
// of the leader's.
func (r *Report) judge() {
	voters, hashed := 0, 0
	votes := map[string]int{} // voters per hash; a hash that only non-voters have maps to 0
	for _, n := range r.Nodes {
		vote := 0
		if n.Voter {
			vote = 1
		}
		voters += vote
		if n.Hash != "" {
			hashed++
			votes[n.Hash] += vote
		}
	}
	complete := hashed == len(r.Nodes) && hashed > 1
	majority := ""
	for hash, n := range votes {
		hasMajority := n > voters/2 && n >= 2
		unanimous := complete && len(votes) == 1
		if hasMajority || unanimous {
			majority = hash
		}
	}
	switch {
	case len(votes) > 1 && majority != "":
		r.Outcome = MinorityDiffers
	case len(votes) > 1:
		r.Outcome = NoMajority
	case complete:
		r.Outcome = Equal
	default:
		r.Outcome = Incomplete
	}
	for i := range r.Nodes {
		switch n := &r.Nodes[i]; {
		case n.Hash == "":
			n.Finding = NotCompared
		case n.Hash == majority:
			n.Finding = Agrees
		case r.Outcome == MinorityDiffers:
			n.Finding = Differs
		case r.Outcome == NoMajority:
			n.Finding = Undecided
		default:
			n.Finding, n.Reason = NotCompared, reasonTooFew
		}
	}
}
