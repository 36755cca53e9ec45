// Package blocking holds the commands that wait for data: BLPOP, BRPOP, BLMOVE, BRPOPLPUSH, BLMPOP,
// BZPOPMIN, BZPOPMAX and BZMPOP, which this package calls pops, and XREAD and XREADGROUP with BLOCK,
// which it calls stream reads. Each node of the store has one [Manager].
//
// # Waiters and attempts
//
// The engine never blocks, because one waiting command would stop the Raft log for everyone. In the
// engine, a blocking command takes what is there or replies with null. The waiting happens here,
// outside the log. A blocked command is a waiter, which has a place in a queue for each of its keys.
// When one of the keys may have data, the Manager runs the command again. Such a run is an attempt.
// An attempt that finds nothing is harmless, and the waiter keeps its places.
//
// Two rules ensure that no element is lost and no wake-up is missed. First, a waiter has at most one
// attempt in flight and cannot leave during it, even after its timeout, because the attempt may have
// popped an element that the client must receive. Second, a waiter joins its queues before it first
// looks at its keys, and a key that changes during an attempt is checked again after the attempt.
//
// # Serving pops
//
// In Redis, no other client can see or take an element that a blocked client is waiting for. Waking
// the waiter after the push would break that promise, since other commands could enter the log in
// between. [Manager.DoAndServe] therefore inspects each batch of writes. After a command that adds n
// elements to a key, it inserts the commands of the n oldest waiters for that key, so that the push
// and the pops are applied in the same log entry. The leader does the same for the batches that other
// nodes forward to it.
//
// The arguments of a command do not always show what it adds: a script may push any number of
// elements. The engine's keyspace events cover these cases. An event marks the queue of its key as
// ready, and [Manager.Run] serves all ready queues in a round: it reads the length of each key and
// sends the commands of that many waiters to the store in one batch.
//
// # Waiting at the leader
//
// Only the leader sees all pushes before they enter the log, so the pops of all nodes wait there, in
// one queue per key. A follower sends its client's command to the leader, which queues it as a remote
// waiter and responds when the wait is over. The messages are defined in protocol.go. While there is
// no leader, or the leader is too old to accept waiters, the command waits on its own node and is
// served by rounds.
//
// If the connection to the leader breaks, the follower cannot know whether an element was popped for
// its client. The follower therefore wraps the command in ONCE with a unique token before sending it.
// The engine stores a successful reply under the token, so running the command again returns the same
// element instead of popping a second one. The follower settles the token with a transaction that
// runs the command and then uses the token up, which stops a delayed attempt of the former leader
// from popping an element that no client would receive. See tokenState.
//
// An element that is popped for a client of a dead node is lost, and a node that loses power does not
// close its connections. Before the leader serves remote waiters, it checks that their nodes respond.
//
// # Serving stream reads
//
// A stream read removes nothing: entries stay in the stream, and a consumer group keeps delivered
// entries until they are acknowledged. Stream reads therefore need neither the leader's queues nor
// tokens. They wait on their own node and are woken by keyspace events. A new entry wakes every XREAD,
// but only the oldest XREADGROUP of each group, which wakes the next one when it leaves. Each attempt
// runs on its own goroutine rather than in a round, because XREAD does not go through the log and
// its reply can be large.
//
// # States
//
// Pops and stream reads share one state machine. Every waiter starts as queued. The table lists all
// transitions; the model test fails if a waiter makes any other.
//
//	From      To        When
//	queued    due       a key is known to have data, or an event wakes a stream read
//	queued    running   a new command is tried, or a push or a round picks the waiter
//	queued    atLeader  a follower sends the command to the leader
//	queued    done      the client leaves or times out, a check of its keys fails, or the leader drops it
//	due       running   the attempt that was due starts
//	due       done      the client disconnects, a stream read times out, or the leader drops it
//	running   queued    the attempt found nothing, or was not applied
//	running   due       the same, but another attempt is needed; or the outcome is unknown
//	running   done      there is a reply or an error; or there is none, and the client wants to leave
//	atLeader  queued    the leader returned the command without a reply
//	atLeader  due       the outcome is unknown, so the token must be settled
//	atLeader  done      there is a reply; or there is none, and the client wants to leave
//
// A request that a waiter cannot act on in its current state, such as a timeout during an attempt, is
// recorded in waiter.deferred and takes effect when the attempt ends.
package blocking
