package lua

import (
	"errors"
	"fmt"
)

// frame is the state of one call of a Lua function.
type frame struct {
	runtime     *Runtime
	fn          *function
	slots       []value // local variables; a variable that a closure captures is held in a *cell
	varargs     []value
	caller      *frame
	site        *callSite // where this function was called; nil if by a library function
	line        int       // the line of the latest call that this function made
	cannotYield bool      // Go code in this coroutine is waiting for the call to return

	result   []value   // the returned values or, if tailSite is set, the arguments of the tail call
	one      [1]value  // backs result for a single value
	tail     value     // the function of a pending tail call
	tailSite *callSite // set while a tail call is pending
}

// callSite describes a place in a script where a function is called.
type callSite struct {
	line   int
	name   string // describes the function in error messages, such as "local 'f'"
	fromGo bool   // the call is a metamethod or the iterator of a for loop

	discards bool // the call is a statement, so its results are garbage at once
}

// define begins the scope of a local variable.
func (f *frame) define(v *local, x value) {
	if v.captured {
		x = &cell{v: x}
	}
	f.slots[v.slot] = x
}

// assign changes a local variable.
func (f *frame) assign(v *local, x value) {
	if v.captured {
		f.slots[v.slot].(*cell).v = x
		return
	}
	f.slots[v.slot] = x
}

// maxStack bounds the depth of calls, because Go kills a process whose stack grows too large. A
// call counts stackPerCall plus the nesting depth of the function's syntax tree.
const maxStack = 200_000

// callSteps is the cost of a call, and errorSteps is the cost of catching an error.
const (
	callSteps  = 3
	errorSteps = 50
)

// stackPerCall is the fixed part of what a call adds to Runtime.stack.
const stackPerCall = 10

// callAt calls a function from a call site in a script. The function takes ownership of args.
func (r *Runtime) callAt(f *frame, fn value, args []value, at *callSite) []value {
	f.line = at.line
	return r.invoke(fn, args, at)
}

// callMetamethod calls a metamethod for an operation at the given line.
func (r *Runtime) callMetamethod(line int, fn value, args []value) []value {
	return r.callFromGo(fn, args, &callSite{line: line, fromGo: true})
}

// call calls a function on behalf of a library function.
func (r *Runtime) call(fn value, args ...value) []value { return r.callFromGo(fn, args, nil) }

// stackPerCallback is what a call from Go code adds to Runtime.stack. It is large because the
// caller may be deep in the recursive pattern matcher.
const stackPerCallback = 250

// callFromGo calls a function from Go code, which stays on the Go stack until the function returns.
func (r *Runtime) callFromGo(fn value, args []value, at *callSite) []value {
	r.stack += stackPerCallback
	if r.stack > maxStack {
		r.stack -= stackPerCallback
		r.fail(r.top.currentLine(), "stack overflow")
	}
	defer func() { r.stack -= stackPerCallback }()
	size := len(args) * variableBytes // the Go caller keeps the arguments alive
	r.allocate(size)
	defer func() { r.bytes -= size }()
	return r.invoke(fn, args, at)
}

// invoke calls a function, or the __call metamethod of another value. It runs tail calls in a loop
// that reuses the frame.
func (r *Runtime) invoke(v value, args []value, at *callSite) []value {
	fn, ok := v.(*function)
	if !ok {
		h, isFunction := r.metafield(v, "__call").(*function)
		if !isFunction {
			line, name := noLine, ""
			if at != nil {
				line, name = at.line, at.name
			}
			r.wrongType(line, "call", v, name)
		}
		fn, args = h, append([]value{v}, args...)
	}
	if fn.native != nil {
		r.charge(callSteps)
		return r.callNative(fn, args, at)
	}
	f := &frame{runtime: r, caller: r.top, site: at}
	// A coroutine cannot yield across Go code. The frame is in that situation if its caller is, or
	// if a library function (at is nil), a metamethod or an iterator calls it.
	f.cannotYield = r.top != nil && (r.top.cannotYield || at == nil || at.fromGo)
	r.top = f
	stackUsed, bytesHeld := 0, 0 // this frame's share of r.stack and r.bytes
	defer func() {
		r.top = f.caller
		r.stack -= stackUsed
		r.bytes -= bytesHeld
	}()
	for {
		// Each iteration runs one function: first fn, and then the target of each tail call. It
		// counts the frame's depth against maxStack and its memory against the budget. Both are
		// given back when the function returns or makes a tail call.
		frameStack := fn.proto.nesting + stackPerCall
		stackUsed += frameStack
		r.stack += frameStack
		if r.stack > maxStack {
			r.fail(f.caller.currentLine(), "stack overflow")
		}
		size := frameStack*stackBytes + (len(args)+fn.proto.slots)*variableBytes
		r.allocate(size)
		bytesHeld = size
		f.enter(fn, args)
		if runBlock(f, fn.proto.body) != returns {
			return nil
		}
		if f.tailSite == nil {
			return f.result
		}
		// The body has ended in a tail call.
		next, isFunction := f.tail.(*function)
		v, args, at = f.tail, f.result, f.tailSite
		f.tail, f.tailSite = nil, nil
		f.line = at.line
		// Only a Lua function can reuse the frame.
		if !isFunction || next.native != nil {
			return r.invoke(v, args, at)
		}
		r.stack -= stackUsed
		r.bytes -= bytesHeld
		stackUsed, bytesHeld = 0, 0
		fn, f.site = next, nil
	}
}

// enter prepares the frame for running fn with the given arguments.
func (f *frame) enter(fn *function, args []value) {
	p := fn.proto
	f.fn, f.varargs, f.result = fn, nil, nil
	f.runtime.charge(callSteps + p.slots/8)
	// The argument list becomes the frame's slots. Extra arguments are moved to varargs or dropped,
	// so that the local variables after the parameters start as nil.
	if len(args) > p.params {
		if p.variadic {
			f.varargs = append([]value(nil), args[p.params:]...)
		}
		clear(args[p.params:])
		args = args[:p.params]
	}
	if cap(args) < p.slots {
		args = append(make([]value, 0, p.slots), args...)
	}
	f.slots = args[:p.slots]
	for _, slot := range p.capturedParams {
		f.slots[slot] = &cell{v: f.slots[slot]}
	}
}

// currentLine returns the line that the frame is running, or 0 if f is nil.
func (f *frame) currentLine() int {
	if f == nil {
		return 0
	}
	return f.line
}

// luaError is the panic for an error that a script may catch.
type luaError struct {
	v    value
	line int // where it was raised
}

func (e *luaError) Error() string { return fmt.Sprint(e.v) }

// A script cannot catch these panics. errScriptFinished unwinds a coroutine that is still suspended
// when its script ends.
var (
	errScriptFinished = errors.New("script is over")

	//lint:ignore ST1005 Redis's words
	errKilled = errors.New("Script killed by user with SCRIPT KILL.")
	//lint:ignore ST1005 Redis's words
	errFunctionKilled = errors.New("Script killed by user with FUNCTION KILL.")
)

// noLine is the line of an operation that a library function performs, as opposed to the script.
const noLine = 0

// fail raises a Lua error at the given line. With noLine, it adds no position to the message.
func (r *Runtime) fail(line int, message string) {
	if line > 0 {
		message = fmt.Sprintf("%s:%d: %s", r.chunk, line, message)
	} else {
		line = r.top.currentLine()
	}
	panic(&luaError{v: message, line: line})
}

// catch runs fn and returns the error that it raised, if any.
func (r *Runtime) catch(fn func() []value) (list []value, failure *luaError) {
	top := r.top
	defer func() {
		if v := recover(); v != nil {
			var ok bool
			if failure, ok = v.(*luaError); !ok {
				panic(v)
			}
			r.top = top
			r.charge(errorSteps)
			if message, ok := failure.v.(string); ok {
				r.chargeExtra(len(message) / bytesPerStep)
				r.allocate(len(message))
			}
		}
	}()
	return fn(), nil
}
