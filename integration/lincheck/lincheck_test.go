package lincheck

import (
	"strings"
	"testing"
	"time"
)

// expectError checks that the text of err contains want. An empty want means that err must be nil.
func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%v, want %q", err, want)
	}
}

// Counter.Check reports each kind of violation, and accepts a valid history. Its arguments are the
// counter's final value and the age that a READONLY read may have.
func TestCounterViolations(t *testing.T) {
	// Each operation is {Incr, Value, Call, Done}. Every case adds operations to this valid history.
	valid := []CounterOp{{true, 1, 1, 2}, {true, 2, 3, 5}, {false, 1, 3, 4}, {false, 2, 4, 6}, {true, 3, 7, 8}}
	for name, c := range map[string]struct {
		extra   []CounterOp
		stale   []CounterOp // READONLY reads, which may be 3ns old
		final   int64
		wantErr string
	}{
		"valid":                     {nil, nil, 3, ""},
		"stale read":                {[]CounterOp{{false, 1, 7, 9}}, nil, 3, "came after an answer of 2"},
		"duplicate":                 {[]CounterOp{{true, 3, 7, 9}}, nil, 4, "given twice"},
		"backwards":                 {[]CounterOp{{true, 2, 9, 10}}, nil, 4, "came after"},
		"future":                    {[]CounterOp{{false, 3, 5, 6}}, nil, 3, "had been sent"},
		"lost":                      {nil, nil, 2, "the counter is 2"},
		"too many":                  {nil, nil, 4, "the counter is 4"},
		"READONLY within the bound": {nil, []CounterOp{{false, 1, 7, 9}}, 3, ""},
		"READONLY too old":          {nil, []CounterOp{{false, 1, 9, 10}}, 3, "older than 3ns"},
		"READONLY from the future":  {nil, []CounterOp{{false, 3, 5, 6}}, 3, "had been sent"},
	} {
		t.Run(name, func(t *testing.T) {
			h := &Counter{events: append(append([]CounterOp(nil), valid...), c.extra...), staleReads: c.stale}
			for _, e := range h.events {
				if e.Incr {
					h.incrStarts = append(h.incrStarts, e.Call)
				}
			}
			expectError(t, h.Check(c.final, 3), c.wantErr)
		})
	}
}

// An INCR with an unknown outcome may or may not be in the final value. A refused INCR may not.
// Begin(true) begins an INCR, and Begin(false) a read.
func TestUnknownIncrementsMayHappen(t *testing.T) {
	h := NewCounter(time.Now())
	h.End(h.Begin(true), Answered, 1)
	h.End(h.Begin(true), Unknown, 0)
	h.End(h.Begin(true), Refused, 0)
	h.End(h.Begin(false), Unknown, 0)
	for final, want := range map[int64]string{0: "the counter is 0", 1: "", 2: "", 3: "the counter is 3"} {
		expectError(t, h.Check(final, 0), want)
	}
	if answered, unknown, refused := h.Outcomes(); answered != 1 || unknown != 1 || refused != 1 {
		t.Errorf("%d answered, %d unknown, %d refused; want 1 of each", answered, unknown, refused)
	}
}

// Gap measures the longest time between the replies to INCRs, here at 5, 20 and 40. Reads do not
// count.
func TestGap(t *testing.T) {
	h := &Counter{events: []CounterOp{{true, 1, 0, 5}, {true, 2, 5, 20}, {false, 2, 20, 30}, {true, 3, 21, 40}}}
	for _, c := range []struct{ from, to, want time.Duration }{{0, 50, 20}, {0, 100, 60}, {6, 19, 13}, {20, 60, 20}} {
		if got := h.Gap(c.from, c.to); got != c.want {
			t.Errorf("from %d to %d: %d, want %d", c.from, c.to, got, c.want)
		}
	}
}

// Register.Check accepts exactly the linearizable histories. Each operation is written as op(kind,
// new value, expected old value, reply, outcome, call time, reply time).
func TestRegisterViolations(t *testing.T) {
	op := func(kind Kind, arg, old, answer string, o Outcome, call, done time.Duration) RegisterOp {
		return RegisterOp{Kind: kind, Arg: arg, Old: old, answer: answer, outcome: o, call: call, done: done}
	}
	set := op(Set, "a", "", "OK", Answered, 1, 2)
	for name, c := range map[string]struct {
		ops []RegisterOp
		ok  bool
	}{
		"read after the set":            {[]RegisterOp{set, op(Get, "", "", "a", Answered, 3, 4)}, true},
		"read concurrent with the set":  {[]RegisterOp{set, op(Get, "", "", "", Answered, 1, 4)}, true},
		"stale":                         {[]RegisterOp{set, op(Get, "", "", "", Answered, 3, 4)}, false},
		"never set":                     {[]RegisterOp{set, op(Get, "", "", "b", Answered, 3, 4)}, false},
		"unknown, seen":                 {[]RegisterOp{op(Set, "a", "", "", Unknown, 1, 2), op(Get, "", "", "a", Answered, 8, 9)}, true},
		"unknown, not seen":             {[]RegisterOp{op(Set, "a", "", "", Unknown, 1, 2), op(Get, "", "", "", Answered, 8, 9)}, true},
		"unknown, seen and then not":    {[]RegisterOp{op(Set, "a", "", "", Unknown, 1, 2), op(Get, "", "", "a", Answered, 5, 6), op(Get, "", "", "", Answered, 8, 9)}, false},
		"refused, seen":                 {[]RegisterOp{op(Set, "a", "", "", Refused, 1, 2), op(Get, "", "", "a", Answered, 5, 6)}, false},
		"deleted":                       {[]RegisterOp{set, op(Del, "", "", "1", Answered, 3, 4), op(Get, "", "", "", Answered, 5, 6)}, true},
		"delete misses an existing key": {[]RegisterOp{set, op(Del, "", "", "0", Answered, 3, 4)}, false},
		"swapped":                       {[]RegisterOp{set, op(Swap, "b", "a", "1", Answered, 3, 4), op(Get, "", "", "b", Answered, 5, 6)}, true},
		"swapped from a wrong value":    {[]RegisterOp{set, op(Swap, "b", "c", "1", Answered, 3, 4)}, false},
		"swap aborted":                  {[]RegisterOp{set, op(Swap, "b", "a", "0", Answered, 3, 4), op(Get, "", "", "a", Answered, 5, 6)}, true},
		"swap aborted but applied":      {[]RegisterOp{set, op(Swap, "b", "a", "0", Answered, 3, 4), op(Get, "", "", "b", Answered, 5, 6)}, false},
		"swap unknown, applied":         {[]RegisterOp{set, op(Swap, "b", "a", "", Unknown, 3, 4), op(Get, "", "", "b", Answered, 5, 6)}, true},
		"swap unknown, applied wrongly": {[]RegisterOp{set, op(Swap, "b", "c", "", Unknown, 3, 4), op(Get, "", "", "b", Answered, 5, 6)}, false},
		"two swaps of the same value":   {[]RegisterOp{set, op(Swap, "b", "a", "1", Answered, 3, 4), op(Swap, "c", "a", "1", Answered, 3, 4)}, false},
		"get unknown":                   {[]RegisterOp{set, op(Get, "", "", "zzz", Unknown, 3, 4)}, true},
	} {
		h := &Register{ops: c.ops}
		if ok, decided := h.Check(time.Minute); ok != c.ok || !decided {
			t.Errorf("%s: ok %t decided %t\n%s", name, ok, decided, strings.Join(h.Ops(), "\n"))
		}
	}
}

// ExpiringKey.Check reports a key that disappears too early, stays too long or comes back.
func TestExpiringKeyViolations(t *testing.T) {
	for name, c := range map[string]struct {
		outcome Outcome
		reads   []keyRead
		wantErr string
	}{ // The key is set between times 10 and 20 with a TTL of 100. A read is {call, done, exists}.
		"valid":              {Answered, []keyRead{{5, 6, false}, {12, 13, false}, {21, 30, true}, {105, 115, true}, {112, 116, false}, {130, 131, false}}, ""},
		"set late":           {Answered, []keyRead{{115, 119, true}, {119, 125, true}}, ""},
		"missing too early":  {Answered, []keyRead{{21, 30, false}}, "the key is missing"},
		"exists too long":    {Answered, []keyRead{{121, 122, true}}, "still exists, although it was set"},
		"reappears":          {Answered, []keyRead{{111, 112, false}, {113, 114, true}}, "the key is back"},
		"refused":            {Refused, []keyRead{{30, 31, true}}, "refused"},
		"refused, missing":   {Refused, []keyRead{{30, 31, false}}, ""},
		"unknown, late":      {Unknown, []keyRead{{30, 31, false}, {500, 501, true}, {700, 701, false}}, ""},
		"unknown, reappears": {Unknown, []keyRead{{500, 501, true}, {520, 521, false}, {530, 531, true}}, "the key is back"},
	} {
		t.Run(name, func(t *testing.T) {
			h := &ExpiringKey{TTL: 100, call: 10, done: 20, outcome: c.outcome, reads: c.reads}
			expectError(t, h.Check(0, 0), c.wantErr)
		})
	}
}

// List.Check compares five pushes, each {call, done, outcome}, with different final lists.
func TestListViolations(t *testing.T) {
	h := &List{pushes: map[string]*push{
		"a": {1, 2, Answered}, "b": {3, 4, Answered}, "c": {3, 9, Answered}, "u": {3, 4, Unknown}, "r": {3, 4, Refused},
	}}
	for final, wantErr := range map[string]string{
		"a b c": "", "a c b": "", "a u b c": "", "a b c u": "",
		"b a c":   "precedes",
		"a c":     `"b" was acknowledged and is lost`,
		"a b c b": "twice",
		"a b c r": "refused",
		"a b c x": "never pushed",
	} {
		t.Run(final, func(t *testing.T) { expectError(t, h.Check(strings.Fields(final)), wantErr) })
	}
	if answered, unknown, refused := h.Outcomes(); answered != 3 || unknown != 1 || refused != 1 {
		t.Errorf("%d answered, %d unknown, %d refused; want 3, 1 and 1", answered, unknown, refused)
	}
}
