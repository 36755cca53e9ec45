package lua

import (
	"errors"
	"math"
)

// Cost is an amount of work and of memory. Both are computed from what a script does, never
// measured, so every replica arrives at the same numbers.
//
// A step is one operation of Lua; library functions count by their work. Bytes are the memory that
// a script allocates and can keep: strings, tables, closures and coroutines. They are not credited
// when they become garbage, because the moment of a collection differs between replicas. Only call
// frames are credited, when they return.
type Cost struct{ Steps, Bytes int }

// MaxSteps is the step limit of a script without a budget, that is, a script from a log entry below
// format version 6.
const MaxSteps = 20_000_000

// These errors end a script that exceeds its budget. The script cannot catch them.
var (
	ErrSteps  = errors.New("script exceeds the limit of steps: do less in one script")
	ErrMemory = errors.New("script exceeds the limit of memory")
)

// These are the bytes that are counted for the parts of a script's state.
const (
	// smallString is the length up to which the result of the operator .. is not counted. Scripts
	// build millions of short key names that are garbage at once. Such a string can survive only in
	// a table or in a variable of a closure, so the sizes of these include room for a small string.
	smallString = 48

	slotBytes     = 32 + smallString   // a value in the list part of a table
	itemBytes     = 80 + 2*smallString // a key and its value in the hash part of a table
	tableBytes    = 96
	closureBytes  = 48
	cellBytes     = 48 + smallString // a variable that a closure refers to
	threadBytes   = 10 << 10         // a coroutine
	variableBytes = 32               // an argument or local variable of a running function
	stackBytes    = 256              // Go stack for each unit of Runtime.stack
	scalarBytes   = 24               // a number or boolean that is encoded or sent as a reply

	// codeBytes is the memory of compiled code for each byte of source, and compileSteps is the
	// work of compiling that byte.
	codeBytes    = 40
	compileSteps = 10
)

// tableSteps is charged when a library function creates a table or adds a key to one.
const tableSteps = 4

// begin resets the counters for a new run. A budget without steps selects the rules of log entries
// below format version 6: at most maxSteps steps, and no memory limit.
func (r *Runtime) begin(budget Cost, maxSteps int) {
	r.steps, r.bytes, r.stack = 0, 0, 0
	r.top, r.thread = nil, nil
	r.exceeded = nil
	r.budgeted = budget.Steps > 0
	r.stepLimit, r.byteLimit = maxSteps, math.MaxInt
	if r.budgeted {
		r.stepLimit, r.byteLimit = budget.Steps, budget.Bytes
	}
	r.nextCheck = min(r.stepLimit, checkInterval)
	r.isolated = false
}

// Spent returns the cost of the script that is running, or of the last one.
func (r *Runtime) Spent() Cost { return Cost{Steps: r.steps, Bytes: r.bytes} }

// Exceeded returns ErrSteps or ErrMemory if the last script ended for that reason, and otherwise nil.
func (r *Runtime) Exceeded() error { return r.exceeded }

// charge counts work, before it is done.
func (r *Runtime) charge(n int) {
	if n < 0 || n > r.nextCheck-r.steps {
		r.checkLimits(n)
	}
	r.steps += n
}

// chargeExtra is like charge for work that log entries below format version 6 did not count. Their
// scripts must still be aborted at the same step as when they first ran.
func (r *Runtime) chargeExtra(n int) {
	if r.budgeted {
		r.charge(n)
	}
}

// allocate counts memory, before it is allocated.
func (r *Runtime) allocate(n int) {
	if n > r.byteLimit-r.bytes && r.budgeted {
		r.exceeded = ErrMemory
		panic(ErrMemory)
	}
	r.bytes += n
}

// release resets the memory count to held, an earlier value of r.bytes. Everything that was counted
// since then must be garbage.
func (r *Runtime) release(held int) { r.bytes = held }

// bytesPerStep is how many bytes may be read or written for a step.
const bytesPerStep = 32

// chargeRead counts the work of reading n bytes.
func (r *Runtime) chargeRead(n int) { r.charge(n/bytesPerStep + 1) }

// chargeBytes counts the work and the memory of n new bytes.
func (r *Runtime) chargeBytes(n int) {
	r.chargeRead(n)
	r.allocate(n)
}

// chargeTraversal counts the work of skipping empty slots in a traversal of t.
func (r *Runtime) chargeTraversal(t *table) { r.chargeExtra((len(t.list) + len(t.items)) / 8) }

// checkInterval is the number of steps between two calls of Host.Stop. They take a few
// milliseconds.
const checkInterval = 1 << 17

// checkLimits is the slow path of charge. It aborts the script if n more steps would exceed its
// limit, or if the host wants it stopped. Otherwise it schedules the next check.
func (r *Runtime) checkLimits(n int) {
	switch {
	case n < 0 || n > r.stepLimit-r.steps:
		// The limit is exceeded. A negative n is the result of an overflow.
	case r.host != nil && r.host.Stop(r.isolated): // SCRIPT KILL or FUNCTION KILL
		r.stepLimit = 0 // marks the script as killed
	default:
		r.nextCheck = min(r.stepLimit, r.steps+n+checkInterval)
		return
	}
	r.steps, r.nextCheck = r.stepLimit, r.stepLimit
	panic(r.terminationError())
}

// terminationError returns the error with which checkLimits aborts the script.
func (r *Runtime) terminationError() error {
	if r.stepLimit == 0 && r.chunk == functionChunk {
		return errFunctionKilled
	}
	if r.stepLimit == 0 {
		return errKilled
	}
	r.exceeded = ErrSteps
	return ErrSteps
}

// argumentSet is a set of the arguments of a function. Bit i stands for argument i+1, and the
// highest bit for all remaining arguments.
type argumentSet uint8

const (
	firstArgument  argumentSet = 1 << 0
	secondArgument argumentSet = 1 << 1
	thirdArgument  argumentSet = 1 << 2
	allArguments   argumentSet = math.MaxUint8
)

// unscanned lists the string arguments that a library function does not read from end to end, or
// that it counts itself. Every other string argument costs its length, so a new function cannot
// forget to count it.
var unscanned = map[string]argumentSet{
	"byte": firstArgument, "find": firstArgument, "gfind": firstArgument, "gmatch": firstArgument,
	"gsub": firstArgument, "len": firstArgument, "match": firstArgument, "sub": firstArgument,
	"assert": firstArgument, "rawset": thirdArgument, "tostring": firstArgument, "type": firstArgument,
	"unpack": secondArgument, "unpack_limit": firstArgument, "unpack_one": firstArgument,
	"call": allArguments, "insert": allArguments, "log": allArguments, "pcall": allArguments,
	"resume": allArguments, "select": allArguments, "yield": allArguments,
}

// chargeArguments counts the long strings that a library function is about to read.
func (r *Runtime) chargeArguments(fn *function, args []value) {
	if fn.unscanned == allArguments {
		return
	}
	for i, arg := range args {
		isScanned := fn.unscanned&(1<<min(i, 7)) == 0 // bit 7 stands for all remaining arguments
		if s, ok := arg.(string); ok && len(s) > bytesPerStep && isScanned {
			r.charge(len(s) / bytesPerStep)
		}
	}
}

// chargeNumber counts the conversion of v to a number.
func (r *Runtime) chargeNumber(v value) {
	if s, ok := v.(string); ok {
		r.chargeExtra(4 + min(len(s), maxNumberLength)/2)
	}
}

// chargeText counts the conversion of v to a string.
func (r *Runtime) chargeText(v value) {
	if _, ok := v.(float64); ok {
		r.chargeExtra(2)
	}
}

// chargeKey counts the work of hashing a table key, in places where log entries below format
// version 6 did not count it.
func (r *Runtime) chargeKey(key value) {
	if s, ok := key.(string); ok {
		r.chargeExtra(len(s) / bytesPerStep)
	}
}

// CompileCost returns the cost of compiling a script or library whose text has size bytes.
func CompileCost(size int) Cost { return Cost{Steps: compileSteps * size, Bytes: codeBytes * size} }
