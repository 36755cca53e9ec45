// Package consistency checks that all nodes of a cluster hold the same data.
//
// Raft guarantees that all nodes apply the same entries, and the engine guarantees that the same
// entries produce the same data. A bug in either, or faulty memory, would break this silently, so
// the nodes compare hashes of their data. Hashes are comparable only at the same log index, but the
// nodes apply entries at different times. The leader therefore marks an index in the log:
//
//	leader                                   every member, the leader included
//	  │ prepare(round) ────────────────────▶ waits for the marker
//	  │ appends the marker to the log ─────▶ applies it, freezes its data, hashes in the background
//	  │ collect(round) ◀──────────────────── hash
//	  │ judges; after a mismatch it runs another round, which has to show the same mismatch
//	  │ announce(report) ──────────────────▶ changes its State
//
// The marker is a batch without commands whose random seed is the number of the round. Every
// version of pingd applies it as a no-op. A node hashes only for the round that it has prepared,
// so markers cost nothing when a log is replayed.
//
// The leader starts a comparison periodically, unless the log has not grown, and when a node
// requests one after its start or after it has installed a snapshot.
//
// Each node is in one State. A report changes the state only if it is about the node's latest
// round, and the node has installed no snapshot since that round. A dash means no change:
//
//	state       │ agrees with  differs from  differs, and there  installs a  is the only
//	            │ majority     majority      is no majority      snapshot    member
//	────────────┼─────────────────────────────────────────────────────────────────────────
//	Unverified  │ Consistent   Diverged      Disputed            -           -
//	Consistent  │ -            Diverged      Disputed            Unverified  Unverified
//	Disputed    │ Consistent   Diverged      -                   -           Unverified
//	Diverged    │ Consistent   -             -                   -           Unverified
//	Rebuilding  │ Consistent   Diverged      Disputed            -           Unverified
//
// This package only finds the state. Package replica acts on it: a Diverged node stops serving,
// sets its files aside and starts again with an empty log, in state Rebuilding.
package consistency
