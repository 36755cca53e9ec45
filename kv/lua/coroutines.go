package lua

import (
	"iter"
)

// threadSteps is what a coroutine counts.
const threadSteps = 200

// thread is a coroutine.
type thread struct {
	fn     *function
	resume func() ([]value, bool) // runs to the next yield; nil before the first run
	end    func()
	yield  func([]value) bool
	in     []value // passed by resume
	result []value // of the function
	failed *luaError
	over   bool
	outer  *thread // that has resumed it
	runs   bool
	values int // the most that were passed to or from it
}

func (r *Runtime) coroutines() library {
	create := func(l *call) *thread {
		l.charge(threadSteps)
		r.allocate(threadBytes)
		fn, ok := l.get(1).(*function)
		if !ok || fn.proto == nil {
			l.argError(1, "Lua function expected")
		}
		t := &thread{fn: fn}
		r.threads = append(r.threads, t)
		return t
	}
	return library{
		"create": func(l *call) []value { return push(create(l)) },
		"resume": func(l *call) []value {
			t, ok := l.get(1).(*thread)
			if !ok {
				l.argError(1, "coroutine expected")
			}
			list, failure := r.resume(t, l.args[1:])
			if failure != nil {
				return push(false, failure.v)
			}
			return append([]value{true}, list...)
		},
		"running": func(*call) []value {
			if r.thread == nil {
				return push(nil)
			}
			return push(r.thread)
		},
		"status": func(l *call) []value {
			t, ok := l.get(1).(*thread)
			switch {
			case !ok:
				l.argError(1, "coroutine expected")
			case t.over:
				return push("dead")
			case t == r.thread:
				return push("running")
			case t.runs:
				return push("normal")
			}
			return push("suspended")
		},
		"wrap": func(l *call) []value {
			t := create(l)
			return push(&function{native: func(l *call) []value {
				list, failure := r.resume(t, l.args)
				if failure == nil {
					return list
				}
				if s, ok := text(failure.v); ok {
					l.fail("%s", s)
				}
				panic(failure)
			}})
		},
		"yield": r.yield,
	}
}

// yield passes values to the one that has resumed the running coroutine, and returns those of the next resume.
func (r *Runtime) yield(l *call) []value {
	t := r.thread
	if t == nil || l.at == nil || r.top != nil && r.top.inGo {
		r.fail(0, "attempt to yield across metamethod/C-call boundary")
	}
	top := r.top
	if !t.yield(l.args) {
		panic(errOver)
	}
	r.top = top
	return t.in
}

// resume runs a coroutine until it yields or ends.
func (r *Runtime) resume(t *thread, args []value) ([]value, *luaError) {
	switch {
	case t.over:
		return nil, &luaError{v: "cannot resume dead coroutine"}
	case t.runs:
		return nil, &luaError{v: "cannot resume non-suspended coroutine"}
	}
	if t.resume == nil {
		t.resume, t.end = iter.Pull(func(yield func([]value) bool) {
			t.yield = yield
			t.result, t.failed = r.catch(func() []value { return r.invoke(t.fn, t.in, nil) })
		})
	}
	top := r.top
	t.in, t.runs, t.outer, r.thread, r.top = args, true, r.thread, t, nil
	r.stack += stackOfCall
	defer func() { // also when the script ends
		t.runs, r.thread, r.top = false, t.outer, top
		r.stack -= stackOfCall
	}()
	r.hold(t, len(args))
	list, yielded := t.resume()
	if yielded {
		r.hold(t, len(list))
		return list, nil
	}
	r.hold(t, len(t.result))
	t.over = true
	return t.result, t.failed
}

// hold counts n values that are passed to or from a coroutine, which may keep them until the
// script ends.
func (r *Runtime) hold(t *thread, n int) {
	r.chargeExtra(20 + n/4)
	if n > t.values {
		r.allocate(2 * (n - t.values) * slotBytes)
		t.values = n
	}
}

// endThreads ends the coroutines that wait for ever.
func (r *Runtime) endThreads() {
	top := r.top
	for _, t := range r.threads {
		if t.end != nil {
			r.endThread(t)
		}
	}
	r.threads, r.top = nil, top
}

func (r *Runtime) endThread(t *thread) {
	defer func() { _ = recover() }() // errOver
	t.end()
}
