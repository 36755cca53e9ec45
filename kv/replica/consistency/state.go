package consistency

import "time"

// State is what a node knows about its own data. The values appear in /status and in metrics.
type State string

const (
	// Unverified means that the data has not been compared since the node started or
	// installed a snapshot. The node serves.
	Unverified State = "unverified"
	// Consistent means that the data equaled the majority's when it was last compared.
	Consistent State = "consistent"
	// Disputed means that the data differs from another node's, and that no majority agrees on
	// either. The node serves, and an operator has to decide.
	Disputed State = "disputed"
	// Diverged means that the data differs from the majority's. The node neither serves nor leads.
	Diverged State = "diverged"
	// Rebuilding means that the node has set its diverged data aside, and that the data from the
	// leader has not been compared yet.
	Rebuilding State = "rebuilding"
)

// States lists all states.
var States = []State{Unverified, Consistent, Disputed, Diverged, Rebuilding}

// event is a column of the table in the package comment.
type event uint8

const (
	agreedWithMajority event = iota
	differedFromMajority
	differedWithoutMajority
	installedSnapshot
	becameOnlyMember
)

// after returns the state that follows s.
func (s State) after(e event) State {
	switch {
	case e == agreedWithMajority:
		return Consistent
	case e == differedFromMajority:
		return Diverged
	case e == differedWithoutMajority && s != Diverged:
		return Disputed
	case e == installedSnapshot && s == Consistent, e == becameOnlyMember:
		return Unverified
	}
	return s
}

// NodeStatus is what a node reports about itself.
type NodeStatus struct {
	State State `json:"state,omitempty"` // empty for a node of version 0.2
	// Waiting says why a Diverged node has not begun to rebuild itself.
	Waiting string `json:"waiting,omitempty"`
	// RebuiltAt is when the node last set diverged data aside, and KeptIn is where that data
	// is. KeptIn is empty once the data has been deleted.
	RebuiltAt time.Time `json:"rebuilt_at,omitzero"`
	KeptIn    string    `json:"kept_in,omitempty"`
}

// rebuildNotice is how long a rebuild is reported to operators. The rebuild itself may be over
// before a monitor notices it.
const rebuildNotice = 24 * time.Hour

// RebuiltRecently reports whether the last rebuild should still be reported to operators.
func (s NodeStatus) RebuiltRecently(now time.Time) bool {
	return !s.RebuiltAt.IsZero() && now.Sub(s.RebuiltAt) < rebuildNotice
}

// Status is the part of /status about comparisons.
type Status struct {
	NodeStatus
	VerifiedAt time.Time `json:"verified_at,omitzero"` // when the data last equaled the majority's
	Last       *Report   `json:"last_comparison,omitempty"`
}
