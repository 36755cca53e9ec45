package lua

import (
	"errors"
	"fmt"
)

// frame is a call of a function of Lua.
type frame struct {
	r       *Runtime
	fn      *function
	slots   []value // local variables; a shared one is in a cell
	varargs []value
	outer   *frame
	called  *site // nil: by a library function
	line    int   // of the latest call from here
	inGo    bool  // a function that is not Lua's waits for it, in this coroutine

	result   []value // of return; with tailSite, the arguments of tail
	one      [1]value
	tail     value
	tailSite *site
}

// site is where a function is called.
type site struct {
	line int
	name string // of the function, for messages
	inGo bool   // by a metamethod or a loop

	discards bool // the call is a statement, so its results are garbage at once
}

// define begins the scope of a local variable.
func (f *frame) define(v *local, x value) {
	if v.shared {
		x = &cell{v: x}
	}
	f.slots[v.slot] = x
}

// assign changes a local variable.
func (f *frame) assign(v *local, x value) {
	if v.shared {
		f.slots[v.slot].(*cell).v = x
		return
	}
	f.slots[v.slot] = x
}

// maxStack bounds how deep functions call one another, in parts of functions: Go ends a process
// whose stack is too large.
const maxStack = 200_000

// callSteps is what a call counts, and errorSteps an error that is caught.
const (
	callSteps  = 3
	errorSteps = 50
)

// stackOfCall is what a call counts beside how deep the function nests.
const stackOfCall = 10

// callAt calls a function from a place in a script. The arguments belong to the function.
func (r *Runtime) callAt(f *frame, fn value, args []value, at *site) []value {
	f.line = at.line
	return r.invoke(fn, args, at)
}

// callFrom is the call of a metamethod.
func (r *Runtime) callFrom(line int, fn value, args []value) []value {
	return r.callBack(fn, args, &site{line: line, inGo: true})
}

// call calls a function from one of a library.
func (r *Runtime) call(fn value, args ...value) []value { return r.callBack(fn, args, nil) }

// stackOfLibrary is what a call from a library function counts: that may have called itself for
// each part of a pattern.
const stackOfLibrary = 250

func (r *Runtime) callBack(fn value, args []value, at *site) []value {
	if r.stack += stackOfLibrary; r.stack > maxStack {
		r.stack -= stackOfLibrary
		r.fail(r.top.at(), "stack overflow")
	}
	defer func() { r.stack -= stackOfLibrary }()
	size := len(args) * variableBytes // the library function holds them meanwhile
	r.allocate(size)
	defer func() { r.bytes -= size }()
	return r.invoke(fn, args, at)
}

func (r *Runtime) invoke(v value, args []value, at *site) []value {
	fn, ok := v.(*function)
	if !ok {
		h, isFunction := r.metafield(v, "__call").(*function)
		if !isFunction {
			line, name := 0, ""
			if at != nil {
				line, name = at.line, at.name
			}
			r.wrongType(line, "call", v, name)
		}
		fn, args = h, append([]value{v}, args...)
	}
	if fn.native != nil {
		r.charge(callSteps)
		return r.library(fn, args, at)
	}
	f := &frame{r: r, outer: r.top, called: at}
	f.inGo = r.top != nil && (r.top.inGo || at == nil || at.inGo)
	r.top = f
	used, held := 0, 0 // parts of the stack, and bytes
	defer func() {
		r.top = f.outer
		r.stack -= used
		r.bytes -= held
	}()
	for {
		more := fn.proto.nesting + stackOfCall
		used += more
		if r.stack += more; r.stack > maxStack {
			r.fail(f.outer.at(), "stack overflow")
		}
		size := more*stackBytes + (len(args)+fn.proto.slots)*variableBytes
		r.allocate(size)
		held = size
		f.enter(fn, args)
		if runBlock(f, fn.proto.body) != returns {
			return nil
		}
		if f.tailSite == nil {
			return f.result
		}
		next, isFunction := f.tail.(*function)
		v, args, at, f.tail, f.tailSite = f.tail, f.result, f.tailSite, nil, nil
		f.line = at.line
		if !isFunction || next.native != nil {
			return r.invoke(v, args, at)
		}
		r.stack -= used
		r.bytes -= held
		fn, used, held, f.called = next, 0, 0, nil
	}
}

// enter gives a frame the arguments of a function.
func (f *frame) enter(fn *function, args []value) {
	p := fn.proto
	f.fn, f.varargs, f.result = fn, nil, nil
	f.r.charge(callSteps + p.slots/8)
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
	for _, slot := range p.shared {
		f.slots[slot] = &cell{v: f.slots[slot]}
	}
}

// at returns the line that a frame is at, 0 without one.
func (f *frame) at() int {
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

// These panics end a script, whatever it catches: it is over while a coroutine waits, or was killed.
var (
	errOver = errors.New("script is over")

	//lint:ignore ST1005 Redis's words
	errKilled = errors.New("Script killed by user with SCRIPT KILL.")
	//lint:ignore ST1005 Redis's words
	errFunctionKilled = errors.New("Script killed by user with FUNCTION KILL.")
)

// fail raises an error of the interpreter at a line; 0: within a library function.
func (r *Runtime) fail(line int, message string) {
	if line > 0 {
		message = fmt.Sprintf("%s:%d: %s", r.chunk, line, message)
	} else {
		line = r.top.at()
	}
	panic(&luaError{message, line})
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
