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
	msgNotBusy      = "NOTBUSY No scripts in execution right now."
	// msgNotKillable is the reply for scripts that cannot be interrupted, because replicas would
	// diverge if only one of them stopped the script.
	msgNotKillable = "UNKILLABLE The script may read or change data, and runs on every node. It ends by itself at the limit of --store-budget-steps, by default within seconds."
)

// longScripts tracks the scripts and functions that have been running on this node for more than a
// few milliseconds. It implements the BUSY error, SCRIPT KILL and FUNCTION KILL. The zero value is
// ready to use. It is safe for concurrent use.
type longScripts struct {
	since atomic.Int64 // Unix time in ms at which the first long script was noticed; 0 if there is none

	mu            sync.Mutex
	running       int  // number of long scripts
	killable      bool // at least one of the scripts can be interrupted
	killRequested bool
	firstFunction *engine.ScriptRun // the first long script, if it is a function
}

// reportProgress is called regularly while a long script runs. started is set only in the first
// call for a script, and mayEnd says whether the script can be interrupted. The result tells the
// script to stop.
func (l *longScripts) reportProgress(started *engine.ScriptRun, mayEnd bool) (end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if started != nil {
		l.running++
		if l.running == 1 {
			l.since.Store(time.Now().UnixMilli())
			if started.Function != "" {
				l.firstFunction = &engine.ScriptRun{Function: started.Function}
				for _, arg := range started.Args {
					l.firstFunction.Args = append(l.firstFunction.Args, bytes.Clone(arg))
				}
			}
		}
	}
	l.killable = l.killable || mayEnd
	return l.killRequested && mayEnd
}

// reportEnd is called when a long script has finished.
func (l *longScripts) reportEnd() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	if l.running == 0 {
		l.since.Store(0)
		l.killable, l.killRequested = false, false
		l.firstFunction = nil
	}
}

// runningFunction returns the function that is running, or nil, and how long it has been running.
func (l *longScripts) runningFunction() (*engine.ScriptRun, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.firstFunction, time.Duration(time.Now().UnixMilli()-l.since.Load()) * time.Millisecond
}

// busyText returns the error reply to commands that are refused while a script is busy.
func (l *longScripts) busyText() string {
	if called, _ := l.runningFunction(); called != nil {
		return msgBusyFunction
	}
	return msgBusy
}

// kill implements FUNCTION KILL if function is true, and SCRIPT KILL otherwise.
func (l *longScripts) kill(w *resp.Writer, function bool) {
	busy := l.busyText()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.running == 0:
		w.Fail(msgNotBusy)
	case !l.killable:
		w.Fail(msgNotKillable)
	case function != (l.firstFunction != nil): // SCRIPT KILL for a function, or FUNCTION KILL for a script
		w.Fail(busy)
	default:
		l.killRequested = true
		w.OK()
	}
}

// scriptIsBusy reports whether a script has been running for longer than busy-reply-threshold.
func (s *Server) scriptIsBusy() bool {
	since, after := s.scripts.since.Load(), s.live.busyAfter.Load()
	return since != 0 && after > 0 && time.Now().UnixMilli()-since >= after
}
