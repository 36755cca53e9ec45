package lincheck

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the kind of an operation on a Register.
type Kind string

// The kinds.
const (
	Get  Kind = "get"  // returns the value, or "" if there is none
	Set  Kind = "set"  // any reply is correct
	Del  Kind = "del"  // returns "1" if there was a value, otherwise "0"
	Swap Kind = "swap" // compare-and-set: returns "1" if the value was Old and has been set, otherwise "0"
)

// RegisterOp is one operation on a Register.
type RegisterOp struct {
	Kind     Kind
	Arg, Old string // the value that Set and Swap write, and the value that Swap expects
	answer   string
	outcome  Outcome
	client   int
	call     time.Duration
	done     time.Duration
}

// String returns client, operation and answer for a report.
func (a RegisterOp) String() string {
	return fmt.Sprintf("client %d %s %q old %q: %q", a.client, a.Kind, a.Arg, a.Old, a.answer)
}

// Register is the history of a key that holds a string, or nothing.
type Register struct {
	start time.Time

	mu  sync.Mutex
	ops []RegisterOp
}

// NewRegister returns an empty history whose times count from start.
func NewRegister(start time.Time) *Register { return &Register{start: start} }

// Begin records that an operation is about to be sent.
func (h *Register) Begin(client int, a RegisterOp) RegisterOp {
	a.client, a.call = client, sinceStart(h.start)
	return a
}

// End records the outcome of an operation, and its answer if it is Answered.
func (h *Register) End(a RegisterOp, o Outcome, answer string) {
	a.answer, a.outcome, a.done = answer, o, sinceStart(h.start)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, a)
}

// applyRegisterOp is the model of a register for the porcupine checker. It reports whether the
// operation's reply is possible in the given state, and returns the next state. An operation with
// an unknown outcome may be ordered last, which is the same as never having happened.
func applyRegisterOp(state, in, _ any) (bool, any) {
	a, value := in.(RegisterOp), state.(string)
	known := a.outcome == Answered
	switch a.Kind {
	case Get:
		return a.answer == value, value
	case Set:
		return true, a.Arg
	case Del:
		return !known || (a.answer == "1") == (value != ""), ""
	case Swap:
		if known && a.answer != "1" {
			return true, value // the store may abort a transaction spuriously
		}
		if value != a.Old {
			return !known, value
		}
		return true, a.Arg
	}
	return false, value
}

// Check searches for an order of all operations that explains every reply. ok is false if there is
// no such order. decided is false if the search took longer than patience.
func (h *Register) Check(patience time.Duration) (ok, decided bool) {
	model := porcupine.Model{Init: func() any { return "" }, Step: applyRegisterOp}
	var ops []porcupine.Operation
	for _, a := range h.ops {
		op := porcupine.Operation{ClientId: a.client, Input: a, Call: int64(a.call), Return: int64(a.done)}
		switch {
		case a.outcome == Refused, a.outcome == Unknown && a.Kind == Get:
			continue
		case a.outcome == Unknown:
			op.Return = math.MaxInt64 // it may take effect at any later time
		}
		ops = append(ops, op)
	}
	result := porcupine.CheckOperationsTimeout(model, ops, patience)
	return result != porcupine.Illegal, result != porcupine.Unknown
}

// Len returns the number of operations that have ended.
func (h *Register) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Ops lists the operations for a report.
func (h *Register) Ops() []string {
	var list []string
	for _, a := range h.ops {
		list = append(list, fmt.Sprintf("%12s %12s %s (%s)", a.call, a.done, a, a.outcome))
	}
	return list
}
