// Package tracking implements client-side caching (CLIENT TRACKING). It remembers which clients may
// have cached which keys, and sends them invalidation messages when the keys change.
//
//	conn ── Begin(keys to read) ──────────────> Table: key ─> trackers
//	     <─ replies are written, End ─────────  messages held meanwhile follow
//	log entry applied ── Changed(events) ─────> Table ──> trackers of the key, and
//	                                                      of its prefixes (BCAST)
//
// Every node applies every log entry, so it does not matter which node received a write. A key is
// recorded before it is read, so no later change is missed. Invalidations are held back until the
// reply to the read has been written, so a client never receives an invalidation before the value
// that it invalidates. Whenever this node may have missed changes (it has no leader or a new
// leader, or a snapshot has replaced its data), it invalidates all keys.
//
// A follower may relay a reply from the leader that reflects a write that the follower has not
// applied yet. The client then receives an unnecessary invalidation, which is harmless.
package tracking
