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
	// Command runs a command and returns the reply in the protocol version, an error reply
	// if it fails, and what it costs beside its words and its reply. The slice is valid until
	// the next call.
	Command(args [][]byte, proto uint8) (reply []byte, cost Cost)
	// Permits reports whether the user of the script may run a command.
	Permits(args [][]byte) (yes, known bool)
	// Stop is called every some steps, and reports whether the script shall end. An isolated
	// one can neither read nor change data, so that it does not matter to replicas where it ends.
	Stop(isolated bool) bool
}

// Sum returns the name that EVALSHA calls a script by: the SHA1 of its text in hexadecimal.
func Sum(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Runtime runs scripts, one at a time. Create it with New.
type Runtime struct {
	globals    *table // those that the present code sees
	stringMeta *table

	scriptGlobals, functionGlobals, loadGlobals *table
	chunk                                       string // see compile

	libraries  map[*Library]*loaded
	loading    *Library // registers its functions
	registered []*function
	changed    bool // something that functions of a library share

	max          int  // steps of a script without a budget
	budgeted     bool // the script has a budget
	limit, steps int
	byteLimit    int
	bytes        int
	exceeded     error // see Exceeded
	next         int   // step of the next pause
	isolated     bool  // the script can neither read nor change data
	stack        int   // how deep functions call one another, see maxStack
	top          *frame
	thread       *thread // that runs; nil: none, the script itself
	threads      []*thread

	random       random
	jsonSettings jsonSettings
	compiled     map[version]*function
	texts        int  // bytes of what is compiled
	old          bool // Call.Old
	host         Host
	spare        *call // reused from call to call
	words        arena // of commands
	keys, args   input
	proto        uint8 // of the replies that the script sees
	out          *resp.Writer
}

// version is a script as entries of the log above or below level 4 understand it.
type version struct {
	sum string
	old bool
}

// These bound what is kept of compiled scripts and libraries: how many, and the bytes of their texts.
// Code takes codeBytes times as much memory as its text.
const (
	MaxCompiled     = 1024
	MaxCompiledText = 2 << 20
)

// makeRoom counts a text whose code will be kept, and drops all others if that would be too much.
func (r *Runtime) makeRoom(size int) {
	if len(r.compiled)+len(r.libraries) >= MaxCompiled || r.texts+size > MaxCompiledText {
		clear(r.compiled)
		clear(r.libraries)
		r.texts = 0
	}
	r.texts += size
}

// New returns a runtime.
func New() *Runtime {
	r := &Runtime{compiled: map[version]*function{}, libraries: map[*Library]*loaded{}, max: MaxSteps, chunk: scriptChunk}
	r.open()
	return r
}

// Call is the run of a script.
type Call struct {
	Source     []byte
	Sum        string // or the name of a function
	Keys, Args [][]byte
	Seed       uint64 // of math.random
	Old        bool   // the entry of the log is below level 4
	Budget     Cost   // the most that the script may cost; zero: the entry is below level 6
	Host       Host
}

// Run runs a script and writes its reply, an error reply if it fails.
func (r *Runtime) Run(call Call, out *resp.Writer) {
	if err := r.Load(call.Sum, call.Source, call.Old); err != nil {
		r.begin(call.Budget, r.max)
		out.Fail(err.Error())
		return
	}
	main := r.compiled[version{call.Sum, call.Old}]
	r.globals, r.chunk = r.scriptGlobals, scriptChunk
	r.globals.set("KEYS", r.keys.fill(call.Keys))
	r.globals.set("ARGV", r.args.fill(call.Args))
	r.run(call, main.proto.isolated, out, func() []value { return r.call(main) })
	r.globals.set("KEYS", nil)
	r.globals.set("ARGV", nil)
}

// run runs code and writes its first value, or its error, as the reply.
func (r *Runtime) run(call Call, isolated bool, out *resp.Writer, code func() []value) {
	r.begin(call.Budget, r.max)
	r.random.seed(call.Seed)
	r.jsonSettings = jsonDefaults
	r.host, r.out, r.proto, r.old, r.isolated = call.Host, out, resp.RESP2, call.Old, isolated
	result, failure := r.protected(code)
	r.endThreads()
	if failure == "" {
		start := len(out.Out)
		if _, failure = r.protected(func() []value { r.reply(pick(result, 0), 0); return nil }); failure != "" {
			out.Out = out.Out[:start]
		}
	}
	if failure != "" {
		out.Fail(failure + " script: " + call.Sum + fmt.Sprintf(", on @%s:%d.", r.chunk, max(r.top.at(), 1)))
	}
	r.host, r.out, r.top = nil, nil, nil
	r.keys.empty()
	r.args.empty()
}

// protected runs fn and returns the text of the error that ended it, "" if none did. Then the
// line is that of r.top.
func (r *Runtime) protected(fn func() []value) (list []value, failure string) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		line := r.top.at()
		switch v := v.(type) {
		case *luaError:
			failure, line = uncaught(v.v), v.line
		case error:
			if failure = "ERR " + v.Error(); r.exceeded == nil && !errors.Is(v, errKilled) && !errors.Is(v, errFunctionKilled) {
				failure = "ERR the script could not be run: " + v.Error()
			}
		default:
			failure = fmt.Sprintf("ERR the script could not be run: %v", v)
		}
		r.top = &frame{line: line}
	}()
	return fn(), ""
}

// uncaught returns the text of an error that the script did not catch.
func uncaught(v value) string {
	if t, ok := v.(*table); ok {
		if s, ok := text(t.get("err")); ok && s != "" {
			return s
		}
		return "ERR unknown error"
	}
	if s, ok := text(v); ok {
		return "ERR " + s
	}
	return "ERR " + plain(v)
}

// input is the table of keys or of arguments. Each run has the same one: nothing survives a run
// that could refer to it.
type input struct{ table }

const keptInput = 16 // values

func (t *input) fill(words [][]byte) *table {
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

// empty releases what the table refers to.
func (t *input) empty() {
	clear(t.list[:cap(t.list)])
	t.table = table{list: t.list[:0]}
}

// Load compiles a script, unless it is known, and reports why it is none, as Redis does.
func (r *Runtime) Load(sum string, source []byte, old bool) error {
	v := version{sum, old}
	if r.compiled[v] != nil {
		return nil
	}
	p, err := compile(source, scriptChunk, old)
	if err != nil {
		return fmt.Errorf("ERR Error compiling script (new function): %w", err)
	}
	r.makeRoom(len(source))
	r.compiled[v] = &function{proto: p}
	return nil
}
