package lua

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"pingd/kv/resp"
)

// Host runs the commands that a script calls.
type Host interface {
	// Command runs a command and returns its reply in the given RESP version, which is an error
	// reply if it fails. cost excludes the command's arguments and reply, which the runtime counts
	// itself. The reply is valid until the next call.
	Command(args [][]byte, proto uint8) (reply []byte, cost Cost)
	// Permits reports whether the script's user may run a command, and whether the command is
	// known.
	Permits(args [][]byte) (yes, known bool)
	// Stop is called every few milliseconds, and returns true to kill the script. isolated is set
	// if the script can neither read nor change data, so that replicas need not agree on where it
	// is killed.
	Stop(isolated bool) bool
}

// Sum returns the name of a script for EVALSHA: the SHA1 of its source in hexadecimal.
func Sum(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Runtime runs scripts, one at a time. Create it with New.
type Runtime struct {
	globals    *table // the environment of the running code
	stringMeta *table

	// The environments of scripts, of functions, and of the top-level code of a library.
	scriptGlobals, functionGlobals, loadGlobals *table

	chunk string // the name of the running code in error messages

	libraries      map[*Library]*loadedLibrary
	loading        *Library    // the library whose top-level code is running
	registered     []*function // the functions that it has registered so far
	libraryChanged bool        // the running function has changed its library's state

	defaultStepLimit int  // the step limit of a script without a budget
	budgeted         bool // the script has a budget
	stepLimit, steps int
	byteLimit        int
	bytes            int     // the memory counted so far
	exceeded         error   // see Exceeded
	nextCheck        int     // the step at which charge next calls checkLimits
	isolated         bool    // the script can neither read nor change data
	stack            int     // the depth of calls; see maxStack
	top              *frame  // the innermost frame
	thread           *thread // the running coroutine, or nil for the script itself
	threads          []*thread

	random       randomSource
	jsonSettings jsonSettings
	compiled     map[scriptKey]*function
	cachedBytes  int  // the source size of all cached scripts and libraries
	old          bool // the log entry is below format version 4
	host         Host
	spareCall    *nativeCall // reused from call to call
	argArena     arena       // allocates the arguments of commands
	keys, args   inputTable  // KEYS and ARGV
	respVersion  uint8       // the RESP version of the replies that the script sees
	out          *resp.Writer
}

// scriptKey identifies a compiled script. The same source compiles differently for log entries
// below format version 4.
type scriptKey struct {
	sum string
	old bool
}

// These limit the cache of compiled scripts and libraries: their number, and the total bytes of
// their source. Compiled code takes codeBytes times as much memory as its source.
const (
	MaxCompiled     = 1024
	MaxCompiledText = 2 << 20
)

// makeRoom accounts for a source of the given size that is about to be cached. If the cache would
// exceed a limit, it is emptied first.
func (r *Runtime) makeRoom(size int) {
	if len(r.compiled)+len(r.libraries) >= MaxCompiled || r.cachedBytes+size > MaxCompiledText {
		clear(r.compiled)
		clear(r.libraries)
		r.cachedBytes = 0
	}
	r.cachedBytes += size
}

// New returns a runtime.
func New() *Runtime {
	r := &Runtime{compiled: map[scriptKey]*function{}, libraries: map[*Library]*loadedLibrary{}, defaultStepLimit: MaxSteps, chunk: scriptChunk}
	r.openGlobals()
	return r
}

// Call holds the inputs of one run of a script or function.
type Call struct {
	Source     []byte
	Sum        string // see Sum; for a function, its name
	Keys, Args [][]byte
	Seed       uint64 // seeds math.random
	Old        bool   // the log entry is below format version 4
	Budget     Cost   // zero if the log entry is below format version 6
	Host       Host
}

// Run runs a script and writes its reply, which is an error reply if the script fails.
func (r *Runtime) Run(call Call, out *resp.Writer) {
	if err := r.Load(call.Sum, call.Source, call.Old); err != nil {
		r.begin(call.Budget, r.defaultStepLimit)
		out.Fail(err.Error())
		return
	}
	main := r.compiled[scriptKey{sum: call.Sum, old: call.Old}]
	r.globals, r.chunk = r.scriptGlobals, scriptChunk
	r.globals.set("KEYS", r.keys.fill(call.Keys))
	r.globals.set("ARGV", r.args.fill(call.Args))
	r.run(call, main.proto.isolated, out, func() []value { return r.call(main) })
	r.globals.set("KEYS", nil)
	r.globals.set("ARGV", nil)
}

// run runs code and writes its first value, or its error, as the reply.
func (r *Runtime) run(call Call, isolated bool, out *resp.Writer, code func() []value) {
	r.begin(call.Budget, r.defaultStepLimit)
	r.random.seed(call.Seed)
	r.jsonSettings = jsonDefaults
	r.host, r.isolated = call.Host, isolated
	r.out, r.respVersion = out, resp.RESP2
	r.old = call.Old
	result, failure := r.protected(code)
	r.stopThreads()
	if failure == "" {
		start := len(out.Out)
		_, failure = r.protected(func() []value {
			r.reply(valueAt(result, 0), 0 /* depth */)
			return nil
		})
		if failure != "" {
			out.Out = out.Out[:start] // drop the partial reply
		}
	}
	if failure != "" {
		out.Fail(failure + " script: " + call.Sum + fmt.Sprintf(", on @%s:%d.", r.chunk, max(r.top.currentLine(), 1)))
	}
	r.host, r.out, r.top = nil, nil, nil
	r.keys.empty()
	r.args.empty()
}

// protected runs fn and recovers from any panic. failure is the error reply, or "" on success.
// After a failure, r.top holds the line of the error.
func (r *Runtime) protected(fn func() []value) (list []value, failure string) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		line := r.top.currentLine()
		switch v := v.(type) {
		case *luaError:
			failure, line = uncaughtErrorText(v.v), v.line
		case error:
			failure = "ERR " + v.Error()
			if r.exceeded == nil && !errors.Is(v, errKilled) && !errors.Is(v, errFunctionKilled) {
				failure = "ERR the script could not be run: " + v.Error()
			}
		default:
			failure = fmt.Sprintf("ERR the script could not be run: %v", v)
		}
		r.top = &frame{line: line}
	}()
	return fn(), ""
}

// uncaughtErrorText returns the text of an error that the script did not catch.
func uncaughtErrorText(v value) string {
	if t, ok := v.(*table); ok {
		if s, ok := toText(t.get("err")); ok && s != "" {
			return s
		}
		return "ERR unknown error"
	}
	if s, ok := toText(v); ok {
		return "ERR " + s
	}
	return "ERR " + rawToString(v)
}

// inputTable is the table KEYS or ARGV. Every run reuses it, which is safe because nothing that
// could refer to it survives a run.
type inputTable struct{ table }

// keptInput is the largest capacity that an inputTable keeps for the next run.
const keptInput = 16

func (t *inputTable) fill(words [][]byte) *table {
	list := t.list[:0]
	if cap(list) > keptInput {
		list = nil
	}
	t.table = table{list: slices.Grow(list, len(words))}
	for _, w := range words {
		t.list = append(t.list, string(w))
	}
	return &t.table
}

// empty drops the table's references to its values.
func (t *inputTable) empty() {
	clear(t.list[:cap(t.list)])
	t.table = table{list: t.list[:0]}
}

// Load compiles a script unless it is cached. A syntax error has Redis's text.
func (r *Runtime) Load(sum string, source []byte, old bool) error {
	key := scriptKey{sum: sum, old: old}
	if r.compiled[key] != nil {
		return nil
	}
	p, err := compile(source, scriptChunk, old)
	if err != nil {
		return fmt.Errorf("ERR Error compiling script (new function): %w", err)
	}
	r.makeRoom(len(source))
	r.compiled[key] = &function{proto: p}
	return nil
}
