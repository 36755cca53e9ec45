// Package proposer gets commands into the Raft log. On the leader it builds and commits log
// entries. On a follower it forwards the commands to the leader's proposer.
//
// The commands of one call are a proposal. Proposals wait in a queue, and all proposals that are
// taken from the queue together form a frame. In the log, a frame of writes is one fsm.Group.
//
// A level is a log format version. The route (Config.Route) is the leader as this node knows it.
// Each entry has a budget of work and memory. Commands that no longer fit into it are postponed:
// they have no effect in that entry, and are proposed again.
//
// # Batching
//
// The leader has one log entry in flight at a time. Everything that arrives while that entry is
// being committed becomes the next entry. Entries therefore grow with the load, and a single client
// never waits for a timer. A follower keeps up to maxInFlight frames in flight to the leader.
//
// # Retries
//
// If the leader fails while a frame is in flight, the sender cannot know whether the frame was
// committed. Each frame of writes therefore has a number, which it keeps when it is sent again to
// the next leader. The state machine remembers the replies to recent numbers and applies each frame
// only once.
//
//	state      event                                      next state
//	waiting    sent to the leader                         in flight
//	waiting    committed by this node as the leader       finished
//	waiting    no leader within Config.RouteWait          finished (error)
//	in flight  replies arrive, or the leader refuses it   finished
//	in flight  the receiver is not the leader             waiting
//	in flight  connection or leadership lost              waiting, and maybeApplied
//	in flight  no response within Config.ResponseWait     finished (error), and maybeApplied
//
// A frame of writes that fails after it may have been applied reports ErrUncertain. Every other
// error guarantees that the commands were not applied.
package proposer
