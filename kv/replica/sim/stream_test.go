package sim

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/kv/engine"
)

// add appends a unique value to a stream.
func (c *client) add(p *process) {
	key, v := c.key("s"), c.value()
	done := c.w.hist.begin(op{kind: opStreamAdd, key: key, arg: v, process: p})
	replies, o := c.send(p, command("XADD", key, "*", "v", v))
	done(o, firstReply(replies))
}

// consume reads an entry of a stream as a consumer of its group, and usually acknowledges it.
func (c *client) consume(p *process) {
	key := c.key("s")
	done := c.w.hist.begin(op{kind: opStreamRead, key: key, process: p})
	replies, o := c.send(p, command("XREADGROUP", "GROUP", "g", "c"+strconv.Itoa(c.id), "COUNT", "1", "STREAMS", key, ">"))
	done(o, firstReply(replies))
	if strings.HasPrefix(firstReply(replies), "-NOGROUP") {
		c.send(p, command("XGROUP", "CREATE", key, "g", "0", "MKSTREAM"))
		return
	}
	id, _ := deliveredEntry(firstReply(replies))
	if id == (entryID{}) || c.rng.IntN(4) == 0 {
		return
	}
	done = c.w.hist.begin(op{kind: opStreamAck, key: key, arg: id.String(), process: p})
	replies, o = c.send(p, command("XACK", key, "g", id.String()))
	done(o, firstReply(replies))
}

// entryID is the ID of an entry of a stream.
type entryID struct{ ms, seq uint64 }

func (id entryID) String() string {
	return strconv.FormatUint(id.ms, 10) + "-" + strconv.FormatUint(id.seq, 10)
}

func (id entryID) compare(other entryID) int {
	return cmp.Or(cmp.Compare(id.ms, other.ms), cmp.Compare(id.seq, other.seq))
}

func parseID(s string) (id entryID) {
	ms, seq, _ := strings.Cut(s, "-")
	id.ms, _ = strconv.ParseUint(ms, 10, 64)
	id.seq, _ = strconv.ParseUint(seq, 10, 64)
	return id
}

// deliveredEntry returns the entry in the reply to XREADGROUP ... COUNT 1, or zero values if there
// is none.
func deliveredEntry(reply string) (id entryID, value string) {
	lines := strings.Split(reply, "\r\n")
	// In the reply, line 7 is the ID of the entry and line 12 is its value.
	if len(lines) < 13 {
		return id, ""
	}
	return parseID(lines[7]), lines[12]
}

// finalStream is the state of a stream after the last operation.
type finalStream struct {
	entries map[entryID]string
	pending map[entryID]bool // delivered and not acknowledged
}

// drainStream consumes the rest of a stream, and then records its final state.
func (w *world) drainStream(n *node, key string) bool {
	p := w.process(n)
	if p == nil {
		return false
	}
	for {
		done := w.hist.begin(op{kind: opStreamRead, key: key, process: p})
		replies, err, ok := p.do(oneCommand("XREADGROUP", "GROUP", "g", "last", "COUNT", "1", "STREAMS", key, ">"), 5*time.Second)
		o := outcomeOf(err, ok)
		done(o, firstReply(replies))
		if o != replied {
			return false
		}
		if strings.HasPrefix(replies[0], "-NOGROUP") {
			_, _, _ = p.do(oneCommand("XGROUP", "CREATE", key, "g", "0", "MKSTREAM"), 5*time.Second)
		} else if id, _ := deliveredEntry(replies[0]); id == (entryID{}) {
			break
		}
	}
	replies, err, ok := p.do([]engine.Command{command("XRANGE", key, "-", "+"), command("XPENDING", key, "g", "-", "+", "1000000")}, 5*time.Second)
	if outcomeOf(err, ok) != replied {
		return false
	}
	end := finalStream{entries: map[entryID]string{}, pending: map[entryID]bool{}}
	lines := strings.Split(replies[0], "\r\n")
	for i := 1; i+7 < len(lines); i += 8 { // *2 $ ID *2 $1 v $ VALUE
		end.entries[parseID(lines[i+2])] = lines[i+7]
	}
	lines = strings.Split(replies[1], "\r\n")
	for i := 1; i+6 < len(lines); i += 7 { // *4 $ ID $ CONSUMER :idle :count
		end.pending[parseID(lines[i+2])] = true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.streams[key] = end
	return true
}

// checkStreams verifies the histories of the streams.
func (w *world) checkStreams() {
	byKey := map[string][]*op{}
	for _, o := range w.hist.all() {
		if o.kind == opStreamAdd || o.kind == opStreamRead || o.kind == opStreamAck {
			byKey[o.key] = append(byKey[o.key], o)
		}
	}
	for i := range keysPerKind {
		key := "s" + strconv.Itoa(i)
		end, ok := w.streams[key]
		if !ok {
			continue // already reported as a failure
		}
		if why := end.check(byKey[key]); why != "" {
			w.fail("history of stream %s: %s", key, why)
		}
	}
}

// entryOp is an entry with the operation that added or delivered it.
type entryOp struct {
	id entryID
	*op
}

// check returns a contradiction between ops and the final state, or "". Each added entry must exist
// and must have been delivered to one consumer, in order. An acknowledged entry must not be
// pending.
func (e *finalStream) check(ops []*op) string {
	var adds, reads []entryOp
	refusedAdds, acked, ackSent := map[string]bool{}, map[entryID]bool{}, map[entryID]bool{}
	for _, o := range ops {
		switch {
		case o.kind == opStreamAdd && o.outcome == refused:
			refusedAdds[o.arg] = true
		case o.kind == opStreamAdd && o.outcome == replied:
			id := parseID(bulkText(o.reply))
			if e.entries[id] != o.arg {
				return "the entry " + id.String() + " of " + o.arg + " is lost"
			}
			adds = append(adds, entryOp{id, o})
		case o.kind == opStreamRead && o.outcome == replied:
			if id, v := deliveredEntry(o.reply); id != (entryID{}) {
				if e.entries[id] != v {
					return "the entry " + id.String() + " was delivered with " + v
				}
				reads = append(reads, entryOp{id, o})
			}
		case o.kind == opStreamAck && o.outcome != refused:
			id := parseID(o.arg)
			ackSent[id] = true
			acked[id] = acked[id] || (o.outcome == replied && o.reply == ":1\r\n")
		}
	}
	for id, v := range e.entries {
		if refusedAdds[v] {
			return "the entry " + id.String() + " of " + v + " was refused, and is there"
		}
	}
	for what, list := range map[string][]entryOp{"added": adds, "delivered": reads} {
		if why := checkOrder(list); why != "" {
			return "among the " + what + " entries, " + why
		}
	}
	known := map[entryID]bool{}
	for _, r := range reads {
		known[r.id] = true
		if !e.pending[r.id] && !ackSent[r.id] {
			return "the entry " + r.id.String() + " was delivered and not acknowledged, and is not pending"
		}
	}
	for id := range e.entries {
		switch {
		case !known[id] && !e.pending[id]:
			return "the entry " + id.String() + " was delivered to nobody"
		case acked[id] && e.pending[id]:
			return "the entry " + id.String() + " was acknowledged, and is pending"
		}
	}
	return ""
}

// checkOrder describes an entry that occurs twice, or two entries whose operations happened in the
// wrong order. It returns "" if there is none.
func checkOrder(list []entryOp) string {
	slices.SortFunc(list, func(a, b entryOp) int { return a.id.compare(b.id) })
	var latest entryOp // among the smaller IDs, the operation that began last
	for i, t := range list {
		if i > 0 && t.id == list[i-1].id {
			return "the entry " + t.id.String() + " occurs twice"
		}
		if latest.op != nil && t.end < latest.call {
			return "the entry " + latest.id.String() + " came after " + t.id.String()
		}
		if latest.op == nil || t.call > latest.call {
			latest = t
		}
	}
	return ""
}

// TestStreamHistory tests the checker itself. In the final state, entry 1-0 has the value a and is
// acknowledged, and entry 2-0 has the value b and is pending. add and read take the value, the ID,
// and the logical times of call and return. The boolean says whether the history fits that state.
func TestStreamHistory(t *testing.T) {
	add := func(v, id string, call, end int64) *op {
		return &op{kind: opStreamAdd, arg: v, reply: "$3\r\n" + id + "\r\n", call: call, end: end}
	}
	read := func(v, id string, call, end int64) *op {
		return &op{kind: opStreamRead, reply: "*1\r\n*2\r\n$2\r\ns0\r\n*1\r\n*2\r\n$3\r\n" + id + "\r\n*2\r\n$1\r\nv\r\n$1\r\n" + v + "\r\n", call: call, end: end}
	}
	ack := func(id string, o outcome) *op { return &op{kind: opStreamAck, arg: id, reply: ":1\r\n", outcome: o} }
	both := finalStream{entries: map[entryID]string{{ms: 1}: "a", {ms: 2}: "b"}, pending: map[entryID]bool{{ms: 2}: true}}
	good := []*op{add("a", "1-0", 1, 2), add("b", "2-0", 3, 4), read("a", "1-0", 5, 6), ack("1-0", replied), read("b", "2-0", 7, 8)}
	for name, c := range map[string]struct {
		ops []*op
		ok  bool
	}{
		"consistent":            {good, true},
		"unknown delivery":      {good[:4], true},
		"lost":                  {append(slices.Clone(good), add("c", "3-0", 9, 10)), false},
		"refused and there":     {[]*op{{kind: opStreamAdd, arg: "a", outcome: refused}, good[2], good[3]}, false},
		"added out of order":    {[]*op{add("a", "1-0", 5, 6), add("b", "2-0", 3, 4), good[2], good[3]}, false},
		"delivered twice":       {append(slices.Clone(good), read("b", "2-0", 9, 10)), false},
		"delivered to nobody":   {good[:2], false},
		"not pending, no ack":   {good[:3], false},
		"acknowledged, pending": {append(slices.Clone(good), ack("2-0", replied)), false},
		"perhaps acknowledged":  {append(slices.Clone(good), ack("2-0", unknown)), true},
	} {
		if why := both.check(c.ops); (why == "") != c.ok {
			t.Errorf("%s: %q", name, why)
		}
	}
}
