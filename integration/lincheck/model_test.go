package lincheck

import (
	"flag"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // draw the same cases in each run; a command-line flag overrides this
}

// counterModel is a model of a counter for Porcupine, which searches for a linearization of a
// history.
var counterModel = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, in, _ any) (bool, any) {
		value, op := state.(int64), in.(CounterOp)
		if op.Incr {
			value++
		}
		return op.Value < 0 || op.Value == value, value // a negative value means that there was no reply
	},
}

// Counter.Check has no false positives, which would make developers search for a bug that does not
// exist. Whenever it reports a violation, Porcupine must not find a linearization either.
func TestCounterReportsOnlyViolations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, final := &Counter{}, rapid.Int64Range(0, 5).Draw(t, "final")
		var ops []porcupine.Operation
		add := func(op CounterOp) {
			ops = append(ops, porcupine.Operation{ClientId: len(ops), Input: op, Call: int64(op.Call), Return: int64(op.Done)})
		}
		for range rapid.IntRange(0, 6).Draw(t, "operations") {
			call := rapid.IntRange(0, 20).Draw(t, "call")
			op := CounterOp{
				Incr: rapid.Bool().Draw(t, "incr"), Value: rapid.Int64Range(0, 5).Draw(t, "value"),
				Call: time.Duration(call), Done: time.Duration(call + rapid.IntRange(1, 9).Draw(t, "takes")),
			}
			if op.Incr {
				h.incrStarts = append(h.incrStarts, op.Call)
			}
			if op.Incr && rapid.IntRange(0, 3).Draw(t, "lost") == 0 {
				h.unknown++
				op.Value, op.Done = -1, math.MaxInt64
			} else {
				h.events = append(h.events, op)
			}
			add(op)
		}
		// For Porcupine, the final value is a read after all other operations.
		add(CounterOp{Value: final, Call: 1000, Done: 1001})
		slices.SortStableFunc(h.events, func(a, b CounterOp) int { return int(a.Done - b.Done) })
		if err := h.Check(final, 0); err != nil && porcupine.CheckOperations(counterModel, ops) {
			t.Errorf("%+v is linearizable, but Check reports\n%v", ops, err)
		}
	})
}
