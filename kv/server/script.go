package server

import (
	"strings"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/spec"
)

// scriptObserver counts the commands that scripts run on this node, and shows them to MONITOR.
type scriptObserver struct{ *Server }

// Called implements engine.ScriptObserver. It is called for each command that a script calls.
func (o scriptObserver) Called(call engine.ScriptCall) {
	cmd := o.table.lookup(call.Spec)
	switch {
	case cmd == nil:
		return
	case call.Refused:
		cmd.rejected.Add(1)
		return
	}
	cmd.calls.Add(1) // the duration is attributed to the script
	if call.Failed {
		cmd.failed.Add(1)
	}
	if o.monitors.active() && !cmd.Is(spec.Admin|spec.SkipMonitor) {
		o.monitors.show(time.Now(), call.DB, "lua", session.Redact(cmd.Name, call.Args))
	}
}

// Working implements engine.ScriptObserver. It is called regularly while a long script runs.
// started is set only in the first call, mayEnd says whether the script can be interrupted, and the
// result interrupts it (SCRIPT KILL).
func (o scriptObserver) Working(started *engine.ScriptRun, mayEnd bool) (end bool) {
	return o.scripts.reportProgress(started, mayEnd)
}

// Ended implements engine.ScriptObserver. It is called when a long script has finished.
func (o scriptObserver) Ended() { o.scripts.reportEnd() }

// Caught implements engine.ScriptObserver. It counts an error reply that a script has caught.
func (o scriptObserver) Caught(text string) { o.stats.countError(text) }

// repliesWithoutFunctions holds the replies to use while some node runs a version that has no
// functions. The commands cannot enter the log then, but their result is known, because no library
// can exist.
var repliesWithoutFunctions = map[string]string{
	"function|delete": "-ERR Library not found\r\n",
	"function|flush":  "+OK\r\n",
	"function|list":   "*0\r\n",
}

// functionStats implements FUNCTION STATS. It works even while a function is busy.
func (c *conn) functionStats([][]byte) {
	running, took := c.srv.scripts.runningFunction()
	if running == nil && c.srv.scriptIsBusy() {
		c.Fail(msgBusy)
		return
	}
	c.Map(2)
	c.BulkString("running_script")
	if running == nil {
		c.Null()
	} else {
		c.Map(3)
		c.BulkString("name")
		c.BulkString(running.Function)
		c.BulkString("command")
		args := running.Args
		if !c.seesCommand(args) {
			args = args[:2] // FCALL and the name of the function
		}
		c.Array(len(args))
		for _, arg := range args {
			c.Bulk(arg)
		}
		c.BulkString("duration_ms")
		c.Int(took.Milliseconds())
	}
	libraries, functions := c.srv.cfg.Store.Engine().Functions()
	c.BulkString("engines")
	c.Map(1)
	c.BulkString("LUA")
	c.Map(2)
	c.BulkString("libraries_count")
	c.Int(libraries)
	c.BulkString("functions_count")
	c.Int(functions)
}

// functionHelp implements FUNCTION HELP.
func functionHelp(w *resp.Writer) {
	w.Help("FUNCTION",
		"DELEGATE <code>", "    Add or replace a library, which then belongs to applications.",
		"DELETE <library>", "    Remove a library.",
		"DUMP", "    Return all libraries in the format that FUNCTION RESTORE reads in pingd and in Redis.",
		"FLUSH [ASYNC|SYNC]", "    Remove all libraries.",
		"KILL", "    Stop a function that runs on this node, unless it may read or change data.",
		"LIST [LIBRARYNAME <pattern>] [WITHCODE]", "    Return the libraries with their functions.",
		"LOAD [REPLACE] <code>", "    Add a library on all nodes. The code must begin with #!lua name=<library>.",
		"RESTORE <dump> [FLUSH|APPEND|REPLACE]", "    Add the libraries of a dump. FLUSH first removes all libraries; REPLACE overwrites libraries with the same name.",
		"STATS", "    Return the function that is running on this node, and the number of functions.")
}

// refuseScriptDebug implements SCRIPT DEBUG, which always fails.
func refuseScriptDebug(w *resp.Writer, args [][]byte) {
	w.Fail(notSupported("SCRIPT "+strings.ToUpper(resp.Quote(args[1])), "scripts cannot be debugged on a replicated store"))
}

// scriptHelp implements SCRIPT HELP.
func scriptHelp(w *resp.Writer) {
	w.Help("SCRIPT",
		"EXISTS <sha1> [<sha1> ...]", "    Return for each SHA1 whether its script is known.",
		"FLUSH [ASYNC|SYNC]", "    Remove all cached scripts on all nodes.",
		"KILL", "    Stop a script that runs on this node, unless it may read or change data.",
		"LOAD <script>", "    Make a script known to all nodes without running it.",
		"SHOW <sha1>", "    Return the text of a script.")
}

// refuseModule implements MODULE LOAD, LOADEX and UNLOAD, which always fail.
func refuseModule(w *resp.Writer) { w.Fail(notSupported("MODULE", "pingd does not load modules")) }

// moduleHelp implements MODULE HELP.
func moduleHelp(w *resp.Writer) { w.Help("MODULE", "LIST", "    Always empty.") }
