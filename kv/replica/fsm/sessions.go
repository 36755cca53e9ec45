package fsm

import (
	"maps"
	"slices"

	"pingd/kv/engine"
)

// Limits on the stored replies. They are rarely reached, because a node has few groups in flight,
// and each group reports which earlier replies can be dropped.
const (
	maxSessions   = 4       // processes per node
	maxRemembered = 256     // groups per process
	maxReplyBytes = 1 << 20 // bytes of replies per group
)

// sessions maps a node's name to the sessions of its latest processes. The most recently used
// session is last.
type sessions map[string][]*session

// session holds the replies to the recent groups of one process.
type session struct {
	incarnation uint64
	floor       uint64                     // groups with lower numbers count as applied, and their replies are gone
	groups      map[uint64]*engine.Replies // by number; nil if the replies were too large
}

// find returns the session of o, and creates it if necessary. If the node then has too many
// sessions, the least recently used one is dropped.
func (s sessions) find(o Origin) *session {
	list := s[o.Node]
	i := slices.IndexFunc(list, func(r *session) bool { return r.incarnation == o.Incarnation })
	if i < 0 {
		list = append(list, &session{incarnation: o.Incarnation, groups: map[uint64]*engine.Replies{}})
		if len(list) > maxSessions {
			list = slices.Delete(list, 0, 1)
		}
		i = len(list) - 1
	}
	r := list[i]
	if i != len(list)-1 {
		list = append(slices.Delete(list, i, i+1), r)
	}
	s[o.Node] = list
	return r
}

// outcome returns the outcome of a group if it was applied before.
func (r *session) outcome(number uint64) (Outcome, bool) {
	if number < r.floor {
		return Outcome{Err: ErrRepliesGone}, true
	}
	replies, ok := r.groups[number]
	if !ok {
		return Outcome{}, false
	}
	if replies == nil {
		return Outcome{Err: ErrRepliesGone}, true
	}
	return Outcome{Replies: replies}, true
}

// remember stores the replies to a group, and drops the replies that the origin no longer needs.
func (r *session) remember(o Origin, replies *engine.Replies) {
	if len(replies.Buf) > maxReplyBytes {
		replies = nil
	}
	r.groups[o.Number] = replies
	if o.Oldest > r.floor {
		r.floor = o.Oldest
		maps.DeleteFunc(r.groups, func(n uint64, _ *engine.Replies) bool { return n < r.floor })
	}
	if len(r.groups) > maxRemembered {
		oldest := slices.Min(slices.Collect(maps.Keys(r.groups)))
		delete(r.groups, oldest)
		r.floor = oldest + 1
	}
}
