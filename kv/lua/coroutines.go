package lua

import (
	"iter"
)

// threadSteps is the cost of creating a coroutine.
const threadSteps = 200

// thread is a coroutine. It runs as an iter.Pull iterator.
type thread struct {
	fn         *function
	resume     func() ([]value, bool) // runs to the next yield; nil before the first run
	stop       func()                 // stops the iterator
	yield      func([]value) bool
	resumeArgs []value // passed by resume
	result     []value // returned by fn
	failure    *luaError
	dead       bool    // fn has returned or failed
	outer      *thread // the coroutine that resumed it
	active     bool    // it is running, or has resumed another coroutine
	maxValues  int     // the most values that were passed to or from it
}

func (r *Runtime) coroutineLibrary() library {
	create := func(l *nativeCall) *thread {
		l.charge(threadSteps)
		r.allocate(threadBytes)
		fn, ok := l.arg(1).(*function)
		if !ok || fn.proto == nil {
			l.argError(1, "Lua function expected")
		}
		t := &thread{fn: fn}
		r.threads = append(r.threads, t)
		return t
	}
	return library{
		"create": func(l *nativeCall) []value { return valueList(create(l)) },
		"resume": func(l *nativeCall) []value {
			t, ok := l.arg(1).(*thread)
			if !ok {
				l.argError(1, "coroutine expected")
			}
			list, failure := r.resume(t, l.args[1:])
			if failure != nil {
				return valueList(false, failure.v)
			}
			return append([]value{true}, list...)
		},
		"running": func(*nativeCall) []value {
			if r.thread == nil {
				return valueList(nil)
			}
			return valueList(r.thread)
		},
		"status": func(l *nativeCall) []value {
			t, ok := l.arg(1).(*thread)
			switch {
			case !ok:
				l.argError(1, "coroutine expected")
			case t.dead:
				return valueList("dead")
			case t == r.thread:
				return valueList("running")
			case t.active:
				return valueList("normal")
			}
			return valueList("suspended")
		},
		"wrap": func(l *nativeCall) []value {
			t := create(l)
			return valueList(&function{native: func(l *nativeCall) []value {
				list, failure := r.resume(t, l.args)
				if failure == nil {
					return list
				}
				if s, ok := toText(failure.v); ok {
					l.fail("%s", s)
				}
				panic(failure)
			}})
		},
		"yield": r.yield,
	}
}

// yield implements coroutine.yield. It passes values to the caller of resume, and returns the
// arguments of the next resume.
func (r *Runtime) yield(l *nativeCall) []value {
	t := r.thread
	// Lua 5.1 cannot yield while a library function or a metamethod waits for a call to return.
	calledFromGo := l.at == nil || (r.top != nil && r.top.cannotYield)
	if t == nil || calledFromGo {
		r.fail(noLine, "attempt to yield across metamethod/C-call boundary")
	}
	top := r.top
	if !t.yield(l.args) {
		panic(errScriptFinished)
	}
	r.top = top
	return t.resumeArgs
}

// resume runs a coroutine until it yields or ends.
func (r *Runtime) resume(t *thread, args []value) ([]value, *luaError) {
	switch {
	case t.dead:
		return nil, &luaError{v: "cannot resume dead coroutine"}
	case t.active:
		return nil, &luaError{v: "cannot resume non-suspended coroutine"}
	}
	if t.resume == nil {
		t.resume, t.stop = iter.Pull(func(yield func([]value) bool) {
			t.yield = yield
			t.result, t.failure = r.catch(func() []value { return r.invoke(t.fn, t.resumeArgs, nil) })
		})
	}
	// The coroutine has its own chain of call frames. Save the caller's innermost frame, r.top, and
	// restore it when the coroutine yields or ends.
	top := r.top
	t.resumeArgs = args
	t.active = true
	t.outer = r.thread
	r.thread, r.top = t, nil
	r.stack += stackPerCall
	defer func() { // also runs when the script is aborted
		t.active = false
		r.thread, r.top = t.outer, top
		r.stack -= stackPerCall
	}()
	r.chargeTransfer(t, len(args))
	list, yielded := t.resume()
	if yielded {
		r.chargeTransfer(t, len(list))
		return list, nil
	}
	r.chargeTransfer(t, len(t.result))
	t.dead = true
	return t.result, t.failure
}

// chargeTransfer counts n values that are passed to or from a coroutine, which may keep them until
// the script ends. It charges steps for every transfer, but memory only for the largest one.
func (r *Runtime) chargeTransfer(t *thread, n int) {
	r.chargeExtra(20 + n/4)
	if n > t.maxValues {
		r.allocate(2 * (n - t.maxValues) * slotBytes)
		t.maxValues = n
	}
}

// stopThreads stops the coroutines that are still suspended when the script ends.
func (r *Runtime) stopThreads() {
	top := r.top
	for _, t := range r.threads {
		if t.stop != nil {
			r.stopThread(t)
		}
	}
	r.threads, r.top = nil, top
}

func (r *Runtime) stopThread(t *thread) {
	defer func() { _ = recover() }() // errScriptFinished
	t.stop()
}
