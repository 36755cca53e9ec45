package engine

import (
	"bytes"
	"strconv"
	"strings"

	"pingd/kv/acl"
	"pingd/kv/lua"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

var scriptCommands = commandFuncs{
	"eval":          func(c *Call) { eval(c, false /* bySHA */, false /* readOnly */) },
	"eval_ro":       func(c *Call) { eval(c, false /* bySHA */, true /* readOnly */) },
	"evalsha":       func(c *Call) { eval(c, true /* bySHA */, false /* readOnly */) },
	"evalsha_ro":    func(c *Call) { eval(c, true /* bySHA */, true /* readOnly */) },
	"script|exists": cmdScriptExists,
	"script|show":   cmdScriptShow,
	"script|flush":  cmdScriptFlush,
	"script|load":   cmdScriptLoad,
}

// scriptLevel is the log format version that made scripts follow Redis more closely. Older entries
// must be replayed with the previous behaviour.
const scriptLevel = 4

const (
	msgNoScript      = "NOSCRIPT No matching script. Please use EVAL."
	msgNotFromScript = "ERR This Redis command is not allowed from script"
)

// eval implements EVAL script numkeys [key ...] [arg ...], EVALSHA (if bySHA is set) and their
// read-only variants. The log holds the script and not its effects, so every replica runs the
// script and must get the same result.
func eval(c *Call, bySHA, readOnly bool) {
	n, ok := c.ArgInt(2)
	if !ok || !c.checkNumKeys(n) {
		return
	}
	source, sum := c.Args[1], ""
	if bySHA {
		sum = strings.ToLower(string(source))
		if source, ok = c.Store.Scripts.Get(sum); !ok {
			c.Fail(msgNoScript)
			return
		}
	} else {
		sum = lua.Sum(source)
	}
	flags, body, ok := c.compileScript(sum, source)
	if !ok {
		return
	}
	if !bySHA && c.Writes {
		c.Store.Scripts.Add(sum, source)
	}
	hasShebang := len(body) < len(source)
	host := c.newScriptHost(flags, hasShebang, readOnly)
	if host == nil {
		return
	}
	words := c.Args[3:]
	host.run(lua.Call{
		Source: body, Sum: sum, Keys: words[:n], Args: words[n:], Seed: c.Random(), Host: host, Old: c.Level < scriptLevel,
	}, c.runtime.Run)
}

// checkNumKeys validates the numkeys argument of a script or function. On failure it replies with
// the error and returns false.
func (c *Call) checkNumKeys(n int64) bool {
	switch {
	case n > int64(len(c.Args)-3):
		c.Fail("ERR Number of keys can't be greater than number of args")
	case n < 0:
		c.Fail("ERR Number of keys can't be negative")
	default:
		return true
	}
	return false
}

// interpreter returns the Lua runtime of this call, creating it on first use.
func (c *Call) interpreter() *lua.Runtime {
	if c.runtime == nil {
		c.runtime = lua.New()
	}
	return c.runtime
}

// newScriptHost returns the host for a script or function. If the script must not run, it replies
// with an error and returns nil. declared is set if the script declares its flags, even an empty
// list; the flags then say whether it writes.
func (c *Call) newScriptHost(flags lua.Flags, declared, readOnly bool) *scriptHost {
	if readOnly && declared && flags&lua.NoWrites == 0 {
		c.Fail("ERR Can not execute a script with write flag using *_ro command.")
		return nil
	}
	host := &c.scriptHost
	*host = scriptHost{call: c, readOnly: readOnly || flags&lua.NoWrites != 0, user: c.user()}
	host.mayGrow = !c.storeFull || flags&lua.AllowOOM != 0
	if !host.mayGrow && !host.readOnly && declared {
		c.Fail(OutOfMemory)
		return nil
	}
	return host
}

// run calls the given function, which runs a script or a library function, and does the bookkeeping
// around it: the savepoint, the budget and the reports to the observer.
func (h *scriptHost) run(call lua.Call, run func(lua.Call, *resp.Writer)) {
	c := h.call
	spec, args, db := c.Spec, c.Args, c.DB
	if !h.readOnly {
		c.beginAtomic()
	}
	call.Budget = h.beginCounting()
	c.inScript = true
	start := len(c.Out)
	h.args = args
	run(call, &c.Writer)
	c.Spec, c.Args, c.DB, c.inScript = spec, args, db, false
	h.reportCaughtError(c.Out[start:])
	if h.reportedWorking {
		c.scriptObserver.Ended()
	}
	h.endCounting()
}

// compileScript compiles a script, and returns its flags and its source without the shebang line.
// On failure it replies with the error.
func (c *Call) compileScript(sum string, source []byte) (flags lua.Flags, body []byte, ok bool) {
	flags, body, problem := parseShebang(source)
	if problem == "" {
		c.chargeCompilation(sum, len(body))
		if err := c.interpreter().Load(sum, body, c.Level < scriptLevel); err != nil {
			c.charge(lua.CompileCost(min(len(body), lua.MaxSource)).Steps) // failures are not cached
			problem = err.Error()
		}
	}
	if problem != "" {
		c.Fail(problem)
	}
	return flags, body, problem == ""
}

// parseShebang parses a first line such as "#!lua flags=no-writes". body is the script with that
// line emptied, so that line numbers stay the same. problem is the error reply, or "".
func parseShebang(source []byte) (flags lua.Flags, body []byte, problem string) {
	if !bytes.HasPrefix(source, []byte("#!")) {
		return 0, source, ""
	}
	line, _, ok := bytes.Cut(source, []byte("\n"))
	if !ok {
		return 0, nil, "ERR Invalid script shebang"
	}
	for i, word := range strings.Fields(string(line[2:])) {
		name, v, _ := strings.Cut(word, "=")
		switch {
		case i == 0 && word != "lua":
			return 0, nil, "ERR Unexpected engine in script shebang: #!" + word
		case i == 0:
		case name != "flags":
			return 0, nil, "ERR Unknown lua shebang option: " + word
		default:
			flags = 0
			for name := range strings.SplitSeq(v, ",") {
				flag := lua.FlagNamed(name)
				if flag == 0 && name != "" {
					return 0, nil, "ERR Unexpected flag in script shebang: " + name
				}
				flags |= flag
			}
		}
	}
	return flags, source[len(line):], ""
}

// scriptHost implements lua.Host. It runs the commands of a script within the Call of EVAL or
// FCALL.
type scriptHost struct {
	call            *Call
	readOnly        bool
	mayGrow         bool      // the script may add data: the store is not full, or the script is exempt
	user            *acl.User // the client's user; nil means all permissions
	args            [][]byte  // the EVAL or FCALL command
	failure         string    // the latest error of a command, if not yet reported
	reportedWorking bool      // ScriptObserver.Working has been called for this run
	function        string    // the function's name, or "" for a script

	before struct{ steps, bytes int64 } // the meter when the script began
}

// Permits implements lua.Host, for redis.acl_check_cmd. It reports whether the user may run a
// command, and whether the command exists.
func (h *scriptHost) Permits(args [][]byte) (yes, known bool) {
	cmd := spec.Find(args)
	if cmd != nil && cmd.Level >= accessLevel && cmd.Level > h.call.Level { // 0.2 does not know the command
		return false, false
	}
	if cmd == nil {
		return false, false
	}
	if h.user == nil {
		return true, true
	}
	return cmd.ArityOK(len(args)) && h.user.Check(cmd, args).Reason == acl.Permitted, true
}

// Stop implements lua.Host. The interpreter calls it every few milliseconds, and it returns true to
// kill the script. A script in a log entry may be killed on one node alone only if it neither reads
// nor changes data (isolated), and its reply is not stored by ONCE.
//
// The observer makes the decision, for SCRIPT KILL. If a script in an entry with a budget may be
// killed, Stop marks the entry as full, which postpones the entry's remaining commands. It also
// counts the progress of a long script, so that the script's client keeps waiting (see
// Engine.ScriptProgress).
func (h *scriptHost) Stop(isolated bool) bool {
	c := h.call
	c.meter.readTurn.takeIfLarge(largeRead) // a script that has run this long may allocate a lot
	mayEnd := !c.Writes || (isolated && !c.inOnce)
	if c.Writes && c.meter.hasBudget() {
		// The cost of a killed script differs between replicas, so nothing may depend on it:
		// neither the rest of a transaction, nor further commands of the entry.
		mayEnd = mayEnd && !c.inTransaction && !c.fromSource
		c.meter.entry.full = c.meter.entry.full || mayEnd
		if int64(c.runtime.Spent().Steps) > longScriptSteps {
			c.meter.entry.progress.Add(1)
		}
	}
	if c.scriptObserver == nil {
		return false
	}
	var started *ScriptRun
	if !h.reportedWorking {
		started = &ScriptRun{Function: h.function, Args: h.args}
	}
	h.reportedWorking = true
	return c.scriptObserver.Working(started, mayEnd)
}

// scriptReplyMax is the largest reply that a script gets from a command, in bytes.
const scriptReplyMax = 128 << 20

// workSteps is the number of steps that correspond to one unit of Call.work.
const workSteps = 10

// Command implements lua.Host. It runs one redis.call, and builds the reply in the unused space
// after the client's reply.
func (h *scriptHost) Command(args [][]byte, proto uint8) (reply []byte, cost lua.Cost) {
	c := h.call
	outer := c.Writer // its size limit applies to the client's reply
	defer func() { c.Writer = outer }()
	c.Writer, c.work = resp.Writer{Out: outer.Out[len(outer.Out):], Proto: proto}, 0
	c.Begin(h.beginCommand())
	cmd := spec.Find(args)
	refused := h.checkCommand(cmd, args)
	if refused != "" {
		c.Fail(refused)
	} else if !h.runEmulated(cmd, args) {
		c.execute(cmd, args)
	}
	cost = h.endCommand(cmd, args)
	if !c.Finish() {
		c.Fail("ERR reply is too large for a script: request less at once")
	}
	reply = c.Out
	if c.scriptObserver != nil {
		h.report(cmd, args, refused != "", reply)
	}
	return reply, cost
}

// report passes a command and its outcome to the observer.
func (h *scriptHost) report(cmd *spec.Command, args [][]byte, refused bool, reply []byte) {
	call := ScriptCall{DB: h.call.DB, Spec: cmd, Args: args, Refused: refused, Failed: reply[0] == '-'}
	h.call.scriptObserver.Called(call)
	if call.Failed {
		h.reportCaughtError(nil)
		h.failure = string(bytes.TrimRight(reply[1:], "\r\n"))
	}
}

// reportCaughtError reports the latest error of a command to the observer, unless the error has
// become the script's reply.
func (h *scriptHost) reportCaughtError(reply []byte) {
	if h.failure != "" && !bytes.HasPrefix(reply, []byte("-"+h.failure)) {
		h.call.scriptObserver.Caught(h.failure)
	}
	h.failure = ""
}

// checkCommand returns the error reply if the script may not run a command, and otherwise "".
func (h *scriptHost) checkCommand(cmd *spec.Command, args [][]byte) string {
	// PUBLISH counts as a write, except in log entries before scriptLevel.
	publishWrites := !h.call.Writes || h.call.Level >= scriptLevel
	switch {
	case cmd == nil || cmd.Level > h.call.Level: // reply as an older release would
		return "ERR Unknown Redis command called from script"
	case !h.call.arityOK(cmd, args):
		return "ERR Wrong number of args calling Redis command from script"
	case cmd.Is(spec.NoScript) && !(h.call.Level >= scriptLevel && isDebugProtocol(cmd, args)):
		return msgNotFromScript
	case h.user != nil && h.user.Check(cmd, args).Reason != acl.Permitted:
		return h.user.Check(cmd, args).InScript()
	case h.readOnly && (cmd.Writes() || (cmd.Name == "publish" && publishWrites)):
		return "ERR Write commands are not allowed from read-only scripts."
	case !Runs(cmd) && !emulatedCommands[cmd.Name] && !isDebugProtocol(cmd, args):
		return msgNotFromScript
	case !h.mayGrow && cmd.Is(spec.DenyOOM):
		return OutOfMemory
	}
	h.mayGrow = h.mayGrow || cmd.Is(spec.Write) // a script that has written must not fail halfway
	if h.user != nil {
		return h.user.CheckSort(cmd, args)
	}
	return ""
}

// emulatedCommands are run by package server for clients, and by runEmulated for scripts.
var emulatedCommands = map[string]bool{"time": true, "publish": true, "ping": true, "echo": true}

// isDebugProtocol reports whether a command is DEBUG PROTOCOL type, which the tests of client
// libraries use to check how scripts convert replies.
func isDebugProtocol(cmd *spec.Command, args [][]byte) bool {
	return cmd.Name == "debug" && len(args) == 3 && isWord(args[1], "PROTOCOL")
}

// runEmulated runs a command that has a separate implementation for scripts. It returns false for
// all other commands.
func (h *scriptHost) runEmulated(cmd *spec.Command, args [][]byte) bool {
	c := h.call
	switch cmd.Name {
	case "time": // log time, which is the same on every replica
		c.Array(2)
		c.BulkString(strconv.FormatInt(c.Now/1000, 10))
		c.BulkString(strconv.FormatInt(c.Now%1000*1000, 10))
	case "publish": // replies with 0, because the number of receivers differs between replicas
		c.meter.bytes += int64(eventBytes + len(args[1]) + len(args[2]))
		if c.messages != nil {
			*c.messages = append(*c.messages, Message{Channel: bytes.Clone(args[1]), Payload: bytes.Clone(args[2])})
		}
		c.Int(0)
	case "ping":
		if len(args) == 1 {
			c.Status("PONG")
		} else {
			c.Bulk(args[1])
		}
	case "echo":
		c.Bulk(args[1])
	case "debug":
		c.Example(string(args[2]))
	case "select":
		c.Args, c.Spec = args, cmd
		if db, ok := argDB(c, 1); ok {
			c.DB = db
			c.OK()
		}
	default:
		return false
	}
	return true
}

func cmdScriptLoad(c *Call) {
	source := c.Args[2]
	sum := lua.Sum(source)
	if _, _, ok := c.compileScript(sum, source); ok {
		c.Store.Scripts.Add(sum, source)
		c.BulkString(sum)
	}
}

func cmdScriptExists(c *Call) {
	c.Array(len(c.Args) - 2)
	for _, sum := range c.Args[2:] {
		_, ok := c.Store.Scripts.Get(strings.ToLower(string(sum)))
		c.replyBool(ok)
	}
}

// cmdScriptShow implements Valkey's SCRIPT SHOW sha1.
func cmdScriptShow(c *Call) {
	if source, ok := c.Store.Scripts.Get(strings.ToLower(string(c.Args[2]))); ok {
		c.Bulk(source)
	} else {
		c.Fail("NOSCRIPT No matching script.")
	}
}

// cmdScriptFlush implements SCRIPT FLUSH [ASYNC|SYNC].
func cmdScriptFlush(c *Call) {
	if len(c.Args) > 3 || (len(c.Args) == 3 && !isWord(c.Args[2], "ASYNC") && !isWord(c.Args[2], "SYNC")) {
		c.Fail("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	c.Store.Scripts.Flush()
	c.OK()
}
