package sim

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

// This file checks the recorded operations after a run. Each op has logical times (call, end), times
// by the fake clock (begun, ended), and an outcome: replied, refused without effect, or unknown.

// keyState is the state of a key: absent, or a value that may expire.
type keyState struct {
	value                  string
	expiresFrom, expiresBy time.Time // bounds of the expiry time; zero if the value never expires
}

// keyModel is the porcupine model of one key. Clocks may differ by skew, so the expiry time is
// known only to that precision. But once a client has seen that the key is gone, it must stay gone.
func keyModel(skew time.Duration) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return keyState{} },
		Step: func(s, in, _ any) (bool, any) { return stepKey(s.(keyState), in.(*op), skew) },
		Equal: func(a, b any) bool {
			x, y := a.(keyState), b.(keyState)
			return x.value == y.value && x.expiresFrom.Equal(y.expiresFrom) && x.expiresBy.Equal(y.expiresBy)
		},
		DescribeOperation: func(in, _ any) string { return in.(*op).String() },
	}
}

// stepKey is the step function of keyModel. It reports whether o is possible in state s, and
// returns the next state.
func stepKey(s keyState, o *op, skew time.Duration) (bool, any) {
	known := o.outcome == replied
	switch o.kind {
	case opGet:
		got := bulkText(o.reply)
		if got != "" {
			return got == s.value && (s.expiresBy.IsZero() || !o.begun.After(s.expiresBy)), s
		}
		// The reply is null. That is possible for a key with a value once that value may have
		// expired.
		if s.value != "" && !s.expiresFrom.IsZero() && !o.ended.Before(s.expiresFrom) {
			s = keyState{}
		}
		return s.value == "", s
	case opSet:
		next := keyState{value: o.arg}
		if o.ttlMillis > 0 {
			lasts := time.Duration(o.ttlMillis) * time.Millisecond
			next.expiresFrom = o.begun.Add(lasts - skew)
			next.expiresBy = o.ended.Add(lasts + skew + expiryGrace)
			if !known {
				next.expiresBy = farFuture
			}
		}
		return !known || o.reply == "+OK\r\n", next
	case opDel:
		deleted := "0"
		if s.value != "" {
			deleted = "1"
		}
		return !known || numberText(o.reply) == deleted, keyState{}
	case opSwap:
		const done = "*1\r\n+OK\r\n"
		if known && o.reply != done { // the key may have changed between WATCH and GET
			return true, s
		}
		if s.value != o.old {
			return !known, s
		}
		return true, keyState{value: o.arg}
	}
	// The remaining kind is opIncr.
	n, _ := strconv.Atoi(s.value)
	next := strconv.Itoa(n + 1)
	return !known || numberText(o.reply) == next, keyState{value: next}
}

// expiryGrace is how late a key may expire, because expiry takes a log entry. The value allows for
// a node whose disk is full.
const expiryGrace = 3500 * time.Millisecond

var farFuture = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

// maxCheckSteps bounds the search for an order of one key's operations, which can take exponential time.
const maxCheckSteps = 2_000_000

// checkKey checks whether the operations on one key are linearizable. The result is porcupine.Unknown if
// the search needs more than maxSteps steps of the model. Unlike a timeout, that does not depend on the machine.
func checkKey(ops []porcupine.Operation, skew time.Duration, maxSteps int) porcupine.CheckResult {
	limited, steps := keyModel(skew), 0
	limited.Step = func(s, in, _ any) (bool, any) {
		steps++
		if steps > maxSteps {
			return false, s // no operation can be next, so the search backtracks to its start and ends
		}
		return stepKey(s.(keyState), in.(*op), skew)
	}
	switch {
	case porcupine.CheckOperations(limited, ops):
		return porcupine.Ok
	case steps > maxSteps:
		return porcupine.Unknown
	}
	return porcupine.Illegal
}

// check verifies everything that the clients saw.
func (w *world) check() {
	byKey, counters := map[string][]porcupine.Operation{}, map[string][]*op{}
	for i, o := range w.hist.all() {
		switch {
		// These operations have no effect, or are checked by checkQueues and checkStreams: the
		// kinds from opPush on work on lists and streams.
		case o.outcome == refused, o.outcome == unknown && o.kind == opGet, o.kind >= opPush:
			continue
		case isCounter(o.key):
			counters[o.key] = append(counters[o.key], o)
			continue
		}
		p := porcupine.Operation{ClientId: i, Input: o, Call: o.call, Return: o.end}
		if o.outcome == unknown {
			p.Return = math.MaxInt64
		}
		byKey[o.key] = append(byKey[o.key], p)
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		skew := w.maxSkew()
		// Only the keys that start with e expire, so only they depend on the clocks.
		if key[0] != 'e' {
			skew = 0
		} else if skew > time.Second && w.plan.hasFault("disk full") {
			continue // with a full disk keys expire by the clock of each leader, not by the log
		}
		switch checkKey(byKey[key], skew, maxCheckSteps) {
		case porcupine.Illegal:
			w.fail("history of key %s is not linearizable (%d operations)", key, len(byKey[key]))
			for _, o := range w.shortestViolation(byKey[key], skew) {
				w.trace("  %s: call %d return %d %s", key, o.Call, o.Return, o.Input.(*op))
			}
		case porcupine.Unknown:
			w.fail("history of key %s is undecided after %d steps (%d operations)", key, maxCheckSteps, len(byKey[key]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(counters)) {
		if why := checkCounter(counters[key]); why != "" {
			w.fail("history of key %s is not linearizable (%d operations): %s", key, len(counters[key]), why)
		}
	}
	w.checkNumbers()
	w.checkQueues()
	w.checkStreams()
	w.checkLocalReads()
	w.etcd.check()
}

// isCounter reports whether a key is a counter. Keys that start with r are registers, and keys that
// start with e expire.
func isCounter(key string) bool { return key[0] != 'r' && key[0] != 'e' }

// shortestViolation returns the last operations of the shortest prefix of a history that is not
// linearizable.
func (w *world) shortestViolation(list []porcupine.Operation, skew time.Duration) []porcupine.Operation {
	var ends []int64
	for _, o := range list {
		if o.Return != math.MaxInt64 {
			ends = append(ends, o.Return)
		}
	}
	slices.Sort(ends)
	// prefixUntil returns the history as it was at logical time end. Reads that had not returned
	// are left out, and such writes have an unknown outcome.
	prefixUntil := func(end int64) (part []porcupine.Operation) {
		for _, o := range list {
			if o.Call <= end && (o.Return <= end || o.Input.(*op).kind != opGet) {
				if o.Return > end { // not returned yet
					c := *o.Input.(*op)
					c.outcome = unknown
					o.Input, o.Return = &c, math.MaxInt64
				}
				part = append(part, o)
			}
		}
		return part
	}
	i, _ := slices.BinarySearchFunc(ends, 0, func(end int64, _ int) int {
		if checkKey(prefixUntil(end), skew, maxCheckSteps/10) == porcupine.Illegal {
			return 1
		}
		return -1
	})
	if i == len(ends) {
		return list
	}
	part := prefixUntil(ends[i])
	slices.SortFunc(part, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	return part[max(0, len(part)-25):]
}

// maxSkew returns the maximum difference between two clocks.
func (w *world) maxSkew() time.Duration {
	skew := 2 * w.plan.skew
	if w.plan.hasFault("clock jump") {
		skew = max(skew, 20*time.Second)
	}
	return skew + 5*time.Millisecond // stamps are whole milliseconds
}

// checkNumbers verifies that INCR returned no number twice, and that no number is missing.
func (w *world) checkNumbers() {
	type counterRecord struct {
		seen    map[string]string // by number, the operation that received it
		unknown int               // increments with an unknown outcome
		top     int               // the highest number that a client received
	}
	counters := map[string]*counterRecord{}
	for _, o := range w.hist.all() {
		if o.kind != opIncr || o.outcome == refused {
			continue
		}
		counter := counters[o.key]
		if counter == nil {
			counter = &counterRecord{seen: map[string]string{}}
			counters[o.key] = counter
		}
		if o.outcome == unknown {
			counter.unknown++
			continue
		}
		n := numberText(o.reply)
		if was, ok := counter.seen[n]; ok {
			w.fail("number %s of %s was returned twice: %s and %s", n, o.key, was, o)
		}
		counter.seen[n] = o.String()
		v, _ := strconv.Atoi(n)
		counter.top = max(counter.top, v)
	}
	for _, key := range slices.Sorted(maps.Keys(counters)) {
		counter := counters[key]
		if missing := counter.top - len(counter.seen); missing > counter.unknown {
			w.fail("%s is at %d, but only %d numbers were returned and %d are unknown", key, counter.top, len(counter.seen), counter.unknown)
		}
		if last, ok := w.finals[key]; ok && (last < counter.top || last > len(counter.seen)+counter.unknown) {
			w.fail("%s is %d in the end, after %d numbers up to %d, and %d unknown", key, last, len(counter.seen), counter.top, counter.unknown)
		}
	}
}

// checkLocalReads verifies that READONLY reads are not staler than the bound, and never go back in
// time on one process.
func (w *world) checkLocalReads() {
	type seen struct {
		key string
		at  *process
	}
	newest := map[seen]int{}
	var incrs []*op
	for _, o := range w.hist.all() {
		if o.kind == opIncr && o.outcome == replied {
			incrs = append(incrs, o)
		}
	}
	for _, l := range w.hist.locals {
		n, err := strconv.Atoi(l.number)
		if err != nil {
			w.fail("READONLY read of %s returns %q", l.key, l.number)
			continue
		}
		s := seen{l.key, l.process}
		if n < newest[s] {
			w.fail("READONLY reads of %s on %s go back from %d to %d", l.key, l.process.node.name, newest[s], n)
		}
		newest[s] = max(newest[s], n)
		for _, o := range incrs {
			v, _ := strconv.Atoi(numberText(o.reply))
			missedByRead := o.key == l.key && v > n
			if missedByRead && o.ended.Before(l.begun.Add(-w.plan.staleBound)) {
				w.fail("READONLY read of %s on %s at %s returns %d, but %d was acknowledged %s before",
					l.key, l.process.node.name, l.begun.Sub(w.start), n, v, l.begun.Sub(o.ended))
				break
			}
		}
	}
}
