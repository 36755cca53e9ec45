package sim

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/anishathalye/porcupine"
)

// checkCounter returns why the INCR and GET operations on one counter are not linearizable, or ""
// if they are. The check is exact and takes linear time, whereas a general search is exponential in
// the number of unknown outcomes.
//
// Let t(v) be the time at which the counter becomes v. If an INCR returned v, t(v) lies
// between its call and its return. If a GET returned v, t(v) is before its return and
// t(v+1) after its call. A value that no client received belongs to an INCR of unknown
// outcome, and t(v) is after its call: assigning the earliest such INCR to the smallest
// such value loses nothing. Bounds on an increasing series can be met if no lower bound
// is above an upper bound of the same or a later time.
func checkCounter(ops []*op) string {
	top := 0
	var unknownCalls []int64
	for _, o := range ops {
		switch {
		case o.outcome == replied:
			n, err := strconv.Atoi(numberText(o.reply))
			if err != nil {
				return fmt.Sprintf("the reply %q is not a number", o.reply)
			}
			top = max(top, n)
		case o.kind == opIncr && o.outcome == unknown:
			unknownCalls = append(unknownCalls, o.call)
		}
	}
	// low[v] and high[v] are the bounds of t(v), and returnedBy[v] is the INCR that returned v.
	low, high, returnedBy := make([]int64, top+2), make([]int64, top+2), make([]*op, top+2)
	for v := range high {
		high[v] = math.MaxInt64
	}
	for _, o := range ops {
		if o.outcome != replied {
			continue
		}
		v, _ := strconv.Atoi(numberText(o.reply))
		if o.kind == opGet {
			high[v] = min(high[v], o.end)
			low[v+1] = max(low[v+1], o.call)
			continue
		}
		if v == 0 || returnedBy[v] != nil {
			return fmt.Sprintf("%d was returned twice: %s and %s", v, o, returnedBy[v])
		}
		returnedBy[v] = o
		low[v], high[v] = max(low[v], o.call), min(high[v], o.end)
	}
	slices.Sort(unknownCalls)
	for v := 1; v <= top; v++ {
		if returnedBy[v] != nil {
			continue
		}
		if len(unknownCalls) == 0 {
			return fmt.Sprintf("no client received %d, and no INCR of unknown outcome explains it", v)
		}
		low[v] = max(low[v], unknownCalls[0])
		unknownCalls = unknownCalls[1:]
	}
	for v := top; v > 0; v-- { // t(v) is not later than t(v+1)
		high[v] = min(high[v], high[v+1])
	}
	for v := 1; v <= top; v++ {
		low[v] = max(low[v], low[v-1])
		if low[v] > high[v] {
			return fmt.Sprintf("it became %d after %d and before %d, which is impossible", v, low[v], high[v])
		}
	}
	return ""
}

// TestLinearCounterAgreesWithPorcupine compares the fast check with porcupine, on small
// histories of which some are not linearizable.
func TestLinearCounterAgreesWithPorcupine(t *testing.T) {
	linearizable, notLinearizable := 0, 0
	for seed := range uint64(4000) {
		rng := randomStream(seed, "counter", 0)
		var ops []*op
		n, clock := 0, int64(0)
		var inFlight []*op
		// Each step calls an operation or ends one. A quarter of the replies are one too low, so
		// that some histories are wrong.
		for range 12 {
			clock++
			if len(inFlight) < 3 && rng.IntN(2) == 0 {
				o := &op{kind: pick(rng, opIncr, opIncr, opGet), key: "c", call: clock, outcome: unknown, end: math.MaxInt64}
				inFlight, ops = append(inFlight, o), append(ops, o)
				continue
			}
			if len(inFlight) == 0 {
				continue
			}
			i := rng.IntN(len(inFlight))
			o := inFlight[i]
			if o.kind == opIncr && (rng.IntN(4) > 0 || n == 0) {
				n++
			}
			if rng.IntN(5) > 0 { // otherwise the outcome is unknown
				o.outcome, o.end = replied, clock
				v := strconv.Itoa(max(0, n-rng.IntN(2)*rng.IntN(2)))
				o.reply = ":" + v + "\r\n"
				if o.kind == opGet && v == "0" {
					o.reply = "$-1\r\n"
				} else if o.kind == opGet {
					o.reply = fmt.Sprintf("$%d\r\n%s\r\n", len(v), v)
				}
			}
			inFlight = slices.Delete(inFlight, i, i+1)
		}
		var history []porcupine.Operation
		for i, o := range ops {
			if o.outcome == replied || o.kind == opIncr {
				history = append(history, porcupine.Operation{ClientId: i, Input: o, Call: o.call, Return: o.end})
			}
		}
		want := porcupine.CheckOperations(keyModel(0), history)
		if why := checkCounter(ops); (why == "") != want {
			for _, o := range ops {
				t.Log(o.call, o.end, o)
			}
			t.Fatalf("history %d: %q, want linearizable: %t", seed, why, want)
		}
		if want {
			linearizable++
		} else {
			notLinearizable++
		}
	}
	if linearizable < 500 || notLinearizable < 500 {
		t.Errorf("%d histories are linearizable and %d are not, want at least 500 of each", linearizable, notLinearizable)
	}
}
