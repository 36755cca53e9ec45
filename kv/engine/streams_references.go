package engine

import (
	"math"

	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

// referencePolicy says how a command that deletes stream entries treats entries that consumer
// groups have yet to read or acknowledge.
type referencePolicy uint8

const (
	defaultReferences referencePolicy = iota // no option was given; same as keepReferences
	keepReferences                           // KEEPREF: the ID of a deleted entry stays pending
	dropReferences                           // DELREF: the ID is removed from all groups
	ifAcknowledged                           // ACKED: only entries that all groups have acknowledged are deleted
)

// parse sets the policy from an option. It returns false if arg is not such an option, or if the
// policy was already set.
func (r *referencePolicy) parse(arg []byte) bool {
	if *r != defaultReferences {
		return false
	}
	switch {
	case isWord(arg, "KEEPREF"):
		*r = keepReferences
	case isWord(arg, "DELREF"):
		*r = dropReferences
	case isWord(arg, "ACKED"):
		*r = ifAcknowledged
	}
	return *r != defaultReferences
}

// hasRedis8TrimOption reports whether a call of XTRIM or XADD has a referencePolicy or, for XADD,
// IDMP or IDMPAUTO.
func hasRedis8TrimOption(cmd *spec.Command, args [][]byte) bool {
	for _, arg := range args[2:min(len(args), 12)] { // all other options together have fewer words
		r := defaultReferences
		if r.parse(arg) || isWord(arg, "IDMP") || isWord(arg, "IDMPAUTO") { // the word may also be a field name, so parse the call
			// A scratch Call, whose error replies are discarded.
			c := Call{Spec: cmd, Args: args, Level: redis8Level, fromSource: true}
			var a xaddArgs
			t, _, ok := c.parseTrim(func(i int) int {
				if isWord(args[i], "NOMKSTREAM") {
					return 1
				}
				return c.parseProducer(&a, i)
			})
			return ok && (t.refs != defaultReferences || a.producer != nil)
		}
	}
	return false
}

// fewGroups is the number of groups up to which a trim costs as much as one pass over the stream.
const fewGroups = 16

// requireTrim charges in advance for a trim that may look up each entry in each of many groups.
func (c *Call) requireTrim(v *value.Stream, t *streamTrim) {
	if groups := len(v.Groups()); groups > fewGroups && t.by != noTrim && (t.refs == dropReferences || t.refs == ifAcknowledged) {
		c.require(v.Len()*groups/4, 0)
	}
}

// applyWithReferences is like streamTrim.apply for DELREF and ACKED, which must examine each entry.
// It returns how many entries it removed. With ~, the limit still counts complete blocks of
// trimBlock entries, as Redis counts its nodes, but the trim itself is exact.
func (t *streamTrim) applyWithReferences(c *Call, v *value.Stream) int {
	excess := math.MaxInt
	if t.by == trimToLen {
		excess = int(max(int64(v.Len())-t.maxLen, 0))
	}
	if t.by == noTrim || excess == 0 {
		return 0
	}
	var ids []value.StreamID
	leading := 0                        // ids[:leading] are the first entries of the stream, without gaps, and can be deleted at once
	inBlock := missingFromFirstBlock(v) // position of the current entry within its block
	examined := 0
	v.Each(value.StreamID{}, func(e *value.StreamEntry) bool {
		pastMinID := t.by == trimToID && e.ID.Compare(t.minID) >= 0
		if pastMinID || (t.refs == ifAcknowledged && v.IsUnread(e.ID)) {
			return false
		}
		atBlockStart := examined == 0 || inBlock == 0
		restOfBlock := min(trimBlock-inBlock, v.Len()-examined)
		if t.limit > 0 && atBlockStart && int64(len(ids)+restOfBlock) > t.limit {
			return false
		}
		inBlock = (inBlock + 1) % trimBlock
		if t.refs == dropReferences || !v.IsPending(e.ID) {
			ids = append(ids, e.ID)
			if examined == leading {
				leading++
			}
		}
		examined++
		return len(ids) < excess
	})
	c.charge(examined*elementSteps*(1+len(v.Groups())) + (len(ids)-leading)*slowArgumentSteps["xdel"])
	v.DeleteFirst(leading)
	for i, id := range ids {
		if t.refs == dropReferences {
			v.Acknowledge(id)
		}
		if i >= leading {
			v.Delete(id)
		}
	}
	return len(ids)
}

// parseDeleteOptions parses [KEEPREF|DELREF|ACKED] IDS numids id [id ...] from argument i on.
func (c *Call) parseDeleteOptions(i int) (refs referencePolicy, ids [][]byte, ok bool) {
	for ; i < len(c.Args); i++ {
		switch {
		case refs.parse(c.Args[i]):
		case isWord(c.Args[i], "IDS") && i+2 < len(c.Args) && ids == nil:
			if ids, ok = c.argCountedIDs(i + 1); !ok {
				return 0, nil, false
			}
			i += 1 + len(ids)
		default:
			c.Fail(msgSyntax)
			return 0, nil, false
		}
	}
	return refs, ids, true
}

// argCountedIDs parses argument i as numids, and returns that many of the following arguments.
func (c *Call) argCountedIDs(i int) (ids [][]byte, ok bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok || n <= 0 {
		c.Fail("ERR Number of IDs must be a positive integer")
		return nil, false
	}
	ids = c.Args[i+1:]
	if n > int64(len(ids)) {
		c.Fail("ERR The `numids` parameter must match the number of arguments")
		return nil, false
	}
	return ids[:n], true
}

// XDELEX and XACKDEL reply with one of these codes for each entry.
const (
	entryAbsent  = -1
	entryDeleted = 1
	entryKept    = 2 // a group refers to it
)

// cmdXDelEX implements XDELEX key [KEEPREF|DELREF|ACKED] IDS numids id [id ...].
func cmdXDelEX(c *Call) {
	v, ok := view[*value.Stream](c, c.Args[1])
	if !ok {
		return
	}
	if refs, ids, ok := c.parseDeleteOptions(2); ok {
		c.deleteEntries(v, nil, refs, ids)
	}
}

// cmdXAckDel implements XACKDEL key group [KEEPREF|DELREF|ACKED] IDS numids id [id ...].
func cmdXAckDel(c *Call) {
	v, ok := view[*value.Stream](c, c.Args[1])
	if !ok {
		return
	}
	if refs, ids, ok := c.parseDeleteOptions(3); ok {
		if groupOf(v, c.Args[2]) == nil {
			v = nil
		}
		c.deleteEntries(v, c.Args[2], refs, ids)
	}
}

// deleteEntries deletes entries and replies with a code for each. If group is not nil, it first
// acknowledges each entry in that group, and skips entries that were not pending. v may be nil.
func (c *Call) deleteEntries(v *value.Stream, group []byte, refs referencePolicy, words [][]byte) {
	start := len(c.Out)
	c.Array(len(words))
	if v == nil {
		for range words {
			c.Int(entryAbsent)
		}
		return
	}
	ids := make([]value.StreamID, len(words))
	for i, word := range words {
		id, ok := parseStreamID(word, 0)
		if !ok {
			c.Out = c.Out[:start]
			c.Fail(msgStreamID)
			return
		}
		ids[i] = id
	}
	if refs == dropReferences || refs == ifAcknowledged {
		c.require(len(ids)*len(v.Groups())*elementSteps, 0)
	}
	deleted := 0
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		changed := false
		for _, id := range ids {
			if group != nil && !v.Group(group).Acknowledge(id) {
				c.Int(entryAbsent)
				continue
			}
			changed = changed || group != nil
			if refs == ifAcknowledged && (v.IsUnread(id) || v.IsPending(id)) {
				c.Int(entryKept)
				continue
			}
			if refs == dropReferences && v.Acknowledge(id) {
				changed = true
			}
			switch {
			case deleteEntry(v, id):
				deleted++
				c.Int(entryDeleted)
			case group != nil: // XACKDEL has acknowledged an entry that was deleted earlier
				c.Int(entryDeleted)
			default:
				c.Int(entryAbsent)
			}
		}
		return changed || deleted > 0
	})
	if deleted > 0 {
		c.Notify(ClassStream, "xdel", c.Args[1])
	}
}
