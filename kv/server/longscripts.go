package server

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

const (
	msgBusy         = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	msgBusyFunction = "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
	notBusy         = "NOTBUSY No scripts in execution right now."
	// notKillable is for scripts that would leave replicas different if one ended them early.
	notKillable = "UNKILLABLE The script may read or change data, and runs on every node. It ends by itself at the limit of --store-budget-steps, by default within seconds."
)

// longScripts are the scripts and functions that have run for some milliseconds on this node. The zero
// value has none. It is safe for concurrent use.
type longScripts struct {
	since atomic.Int64 // Unix time in ms at which the first of them was noticed; 0 = there is none

	mu      sync.Mutex
	n       int
	mayEnd  bool // at least one
	killing bool
	called  *engine.ScriptRun // the first of them, if it is a function
}

// working notes that a script runs, and reports whether it shall end.
func (l *longScripts) working(started *engine.ScriptRun, mayEnd bool) (end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if started != nil {
		if l.n++; l.n == 1 {
			l.since.Store(time.Now().UnixMilli())
			if started.Function != "" {
				l.called = &engine.ScriptRun{Function: started.Function}
				for _, arg := range started.Args {
					l.called.Args = append(l.called.Args, bytes.Clone(arg))
				}
			}
		}
	}
	l.mayEnd = l.mayEnd || mayEnd
	return l.killing && mayEnd
}

// ended notes the end of a script.
func (l *longScripts) ended() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.n--; l.n == 0 {
		l.since.Store(0)
		l.mayEnd, l.killing, l.called = false, false, nil
	}
}

// function returns the function that runs and for how long it has, nil if none does.
func (l *longScripts) function() (*engine.ScriptRun, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.called, time.Duration(time.Now().UnixMilli()-l.since.Load()) * time.Millisecond
}

// busyText returns the error for commands that have to wait.
func (l *longScripts) busyText() string {
	if called, _ := l.function(); called != nil {
		return msgBusyFunction
	}
	return msgBusy
}

// kill is FUNCTION KILL or else SCRIPT KILL.
func (l *longScripts) kill(w *resp.Writer, function bool) {
	busy := l.busyText()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.n == 0:
		w.Fail(notBusy)
	case !l.mayEnd:
		w.Fail(notKillable)
	case function != (l.called != nil):
		w.Fail(busy)
	default:
		l.killing = true
		w.OK()
	}
}

// busy reports whether a script has run for longer than busy-reply-threshold.
func (s *Server) busy() bool {
	since, after := s.scripts.since.Load(), s.live.busyAfter.Load()
	return since != 0 && after > 0 && time.Now().UnixMilli()-since >= after
}
