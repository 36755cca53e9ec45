package lua

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"pingd/kv/resp"
)

// Library is a library of Redis functions. It is immutable once Register has returned.
type Library struct {
	Name      string
	Source    string // includes the shebang line
	Functions []Function
	// Delegated is set if the library belongs to applications rather than to operators. The engine
	// then runs its functions with no more than an application's permissions, whoever calls them.
	Delegated bool
}

// Function describes one function of a library.
type Function struct {
	Name        string
	Description string
	Described   bool // a description was given, even if empty
	Flags       Flags
}

// Flags say what a script or function may do, and when it may run. Snapshots store them, so the
// values must never change.
type Flags uint8

// The flags, in the order in which FUNCTION LIST shows them.
const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
)

var flagNames = []string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Names returns the names of the flags.
func (f Flags) Names() []string {
	names := []string{}
	for i, name := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// FlagNamed returns the flag with the given name, or 0 if there is none.
func FlagNamed(name string) Flags {
	if i := slices.Index(flagNames, name); i >= 0 {
		return 1 << i
	}
	return 0
}

// maxLoadSteps is how many steps the code of a library may take to register its functions.
const maxLoadSteps = 2_000_000

// msgInvalidName is the error for an invalid name of a library or function.
const msgInvalidName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

// ParseLibrary parses the first line of a library, such as "#!lua name=mylib". Its errors have
// Redis's texts.
func ParseLibrary(source []byte) (*Library, error) {
	if !bytes.HasPrefix(source, []byte("#!")) {
		return nil, errors.New("ERR Missing library metadata")
	}
	line, _, ok := strings.Cut(string(source), "\n")
	words, closed := resp.SplitWords(line)
	if !ok || !closed {
		return nil, errors.New("ERR Invalid library metadata")
	}
	lib, named := &Library{Source: string(source)}, false
	for _, word := range words[1:] {
		key, name, _ := strings.Cut(word, "=")
		switch {
		case !strings.EqualFold(key, "name") || len(key) == len(word): // another key, or no "="
			return nil, errors.New("ERR Invalid metadata value given: " + word)
		case named:
			return nil, errors.New("ERR Invalid metadata value, name argument was given multiple times")
		}
		lib.Name, named = name, true
	}
	switch engine := words[0][2:]; {
	case !named:
		return nil, errors.New("ERR Library name was not given")
	case !isFunctionName(lib.Name):
		return nil, errors.New("ERR " + msgInvalidName)
	case !strings.EqualFold(engine, "lua"):
		return nil, fmt.Errorf("ERR Engine '%s' not found", engine)
	}
	return lib, nil
}

func isFunctionName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return c != '_' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
	})
}

// loadedLibrary is a library whose top-level code has run in one Runtime.
//
// The functions of a library can share variables. State that they kept there would differ between
// replicas, for example after a restart. So the runtime marks everything that the functions can
// reach (markLibraryState). If a call changes any of it, the top-level code runs again before the
// next call.
type loadedLibrary struct {
	proto     *proto
	functions []*function // in the order of Library.Functions; nil if the code must run again
	cost      Cost        // the cost of the top-level code; zero if it ran without a budget
}

// Register runs the top-level code of a library and records the functions that it registers in
// lib.Functions. The code may take up to maxSteps, and steps is the number that it took. With a
// budget, Spent and Exceeded describe this run afterwards.
func (r *Runtime) Register(lib *Library, maxSteps int, budget Cost) (steps int, err error) {
	state, err := r.compileLibrary(lib)
	if err != nil {
		r.begin(budget, maxSteps)
		return 0, err
	}
	lib.Functions = nil
	maxSteps = min(maxSteps, maxLoadSteps)
	budget.Steps = min(budget.Steps, maxSteps)
	err = r.runLibraryCode(lib, state, budget, maxSteps)
	if err == nil && len(lib.Functions) == 0 {
		err = errors.New("ERR No functions registered")
	}
	if err != nil {
		delete(r.libraries, lib)
	}
	return r.steps, err
}

// compileLibrary returns the compiled code of a library from the runtime's cache, and compiles it
// first if necessary. It does not run the code.
func (r *Runtime) compileLibrary(lib *Library) (*loadedLibrary, error) {
	if state := r.libraries[lib]; state != nil {
		return state, nil
	}
	_, body, _ := strings.Cut(lib.Source, "\n")
	// An empty line replaces the shebang line, so that errors have the right line numbers.
	// Libraries never use the old parser, which is for log format versions below 4.
	p, err := compile([]byte("\n"+body), functionChunk, false /* old */)
	if err != nil {
		return nil, fmt.Errorf("ERR Error compiling function: %w", err)
	}
	r.makeRoom(len(lib.Source))
	state := &loadedLibrary{proto: p}
	r.libraries[lib] = state
	return state, nil
}

// runLibraryCode runs the top-level code of a library, and marks the state that its functions
// share.
func (r *Runtime) runLibraryCode(lib *Library, state *loadedLibrary, budget Cost, maxSteps int) error {
	r.begin(budget, maxSteps)
	// The code sees only the globals for loading, and has no host, so it cannot run commands. Its
	// calls of redis.register_function add to r.loading and r.registered.
	r.globals, r.chunk = r.loadGlobals, functionChunk
	r.old = false
	r.host = nil
	r.loading = lib
	r.registered = nil
	_, failure := r.protected(func() []value { return r.call(&function{proto: state.proto}) })
	state.functions = r.registered
	r.registered, r.loading = nil, nil
	r.top = nil
	// Report too many steps with the error that Redis gives for a library that loads too slowly.
	if failure == "ERR "+ErrSteps.Error() {
		failure, r.exceeded = "ERR FUNCTION LOAD timeout", nil
	}
	if failure != "" {
		state.functions = nil
		return errors.New("ERR Error registering functions: " + failure)
	}
	for _, fn := range state.functions {
		markLibraryState(fn)
	}
	if r.budgeted && state.cost == (Cost{}) {
		state.cost = r.Spent()
		// The variables of the library stay in memory too. The cache is measured in bytes of
		// source, each of which stands for codeBytes of memory.
		r.cachedBytes += state.cost.Bytes / codeBytes
	}
	return nil
}

// reloadBudget applies when the top-level code of a library runs again. It is generous, because the
// code has finished within its limits before.
var reloadBudget = Cost{Steps: 100 * maxLoadSteps, Bytes: math.MaxInt}

// RunFunction runs lib.Functions[i] and writes its reply, which is an error reply if the function
// fails.
//
// If the call has a budget, load is the cost of the library's top-level code, whether or not this
// runtime had to run it. changed reports that the next call has to run that code again.
func (r *Runtime) RunFunction(lib *Library, i int, call Call, out *resp.Writer) (load Cost, changed bool) {
	budgeted := call.Budget.Steps > 0
	state, err := r.compileLibrary(lib)
	// The top-level code runs again if its state has changed or is missing, or if its cost is needed
	// and has not been counted yet.
	if err == nil && (state.functions == nil || (budgeted && state.cost == Cost{})) {
		reloaded := *lib // a copy, because the code registers its functions again
		reloaded.Functions = nil
		budget := Cost{}
		if budgeted {
			budget = reloadBudget
		}
		err = r.runLibraryCode(&reloaded, state, budget, maxLoadSteps)
	}
	if err != nil {
		r.begin(call.Budget, r.defaultStepLimit)
		out.Fail(err.Error())
		return Cost{Steps: reloadBudget.Steps}, true
	}
	fn := state.functions[i]
	r.globals, r.chunk = r.functionGlobals, functionChunk
	r.libraryChanged = false
	r.run(call, state.proto.isolated, out, func() []value { return r.call(fn, r.keys.fill(call.Keys), r.args.fill(call.Args)) })
	if r.libraryChanged {
		state.functions = nil
	}
	return state.cost, r.libraryChanged
}

// markLibraryState marks every variable and table that is reachable from v, so that the runtime
// notices when one of them changes.
func markLibraryState(v value) {
	todo := []value{v}
	for len(todo) > 0 {
		v, todo = todo[len(todo)-1], todo[:len(todo)-1]
		switch v := v.(type) {
		case *function:
			for _, c := range v.upvalues {
				if !c.libraryState {
					c.libraryState = true
					todo = append(todo, c.v)
				}
			}
		case *table:
			if v.readOnly {
				continue
			}
			// The table only looks read-only: checkReadOnly clears both marks at its first change.
			v.readOnly, v.libraryState = true, true
			// A traversal begins at v.first, and advances it past removed items. Advance it now, so
			// that the first call of a function costs as many steps as later calls.
			for v.first < len(v.items) && v.items[v.first].v == nil {
				v.first++
			}
			v.each(func(key, v value) bool {
				todo = append(todo, key, v)
				return true
			})
			if v.meta != nil {
				todo = append(todo, v.meta)
			}
		}
	}
}

// checkReadOnly must precede each change of a table, and reports whether the table is read-only. A
// table that is part of a library's state is writable, but the change is recorded in
// r.libraryChanged.
func (r *Runtime) checkReadOnly(t *table) bool {
	if t.libraryState {
		t.readOnly, t.libraryState = false, false
		r.libraryChanged = true
	}
	return t.readOnly
}

// openFunctionGlobals builds the global environments for functions and for the top-level code of
// libraries.
func (r *Runtime) openFunctionGlobals() {
	scriptOnlyMembers := map[value]bool{"breakpoint": true, "debug": true, "replicate_commands": true}
	loadTimeMembers := map[value]bool{"log": true, "REDIS_VERSION": true, "REDIS_VERSION_NUM": true}
	api, loadAPI := &table{}, &table{meta: r.scriptGlobals.meta}
	loadAPI.set("register_function", &function{native: r.registerFunction})
	r.scriptGlobals.get("redis").(*table).each(func(key, v value) bool {
		if !scriptOnlyMembers[key] {
			api.set(key, v)
		}
		if name, _ := key.(string); loadTimeMembers[key] || strings.HasPrefix(name, "LOG_") {
			loadAPI.set(key, v)
		}
		return true
	})
	r.functionGlobals, r.loadGlobals = &table{meta: r.scriptGlobals.meta}, &table{meta: r.scriptGlobals.meta}
	r.scriptGlobals.each(func(key, v value) bool {
		switch key {
		case "redis":
			v = api
		case "_G":
			v = r.functionGlobals
		}
		r.functionGlobals.set(key, v)
		return true
	})
	r.loadGlobals.set("redis", loadAPI)
	for _, t := range []*table{api, loadAPI, r.functionGlobals, r.loadGlobals} {
		t.readOnly = true
	}
}

// registerFunction implements redis.register_function(name, callback), and its form with named
// arguments in a table.
func (r *Runtime) registerFunction(l *nativeCall) []value {
	var fn Function
	var callback value
	switch {
	case r.loading == nil:
		r.raiseRedisError("redis.register_function can only be called on FUNCTION LOAD command")
	case l.argCount() == 1:
		fn, callback = r.parseFunctionTable(l)
	case l.argCount() == 2:
		name, ok := toText(l.arg(1))
		if !ok {
			r.raiseRedisError("first argument to redis.register_function must be a string")
		}
		fn.Name, callback = name, l.arg(2)
		if typeName(callback) != "function" {
			r.raiseRedisError("second argument to redis.register_function must be a function")
		}
	default:
		r.raiseRedisError("wrong number of arguments to redis.register_function")
	}
	if !isFunctionName(fn.Name) {
		r.raiseRedisError(msgInvalidName)
	}
	lib := r.loading
	l.charge(len(lib.Functions)/8 + itemSteps)
	if slices.ContainsFunc(lib.Functions, func(f Function) bool { return f.Name == fn.Name }) {
		r.raiseRedisError("Function already exists in the library")
	}
	r.allocate(itemBytes + len(fn.Name) + len(fn.Description))
	lib.Functions = append(lib.Functions, fn)
	r.registered = append(r.registered, callback.(*function))
	return nil
}

// parseFunctionTable parses the named arguments of redis.register_function.
func (r *Runtime) parseFunctionTable(l *nativeCall) (fn Function, callback value) {
	t, ok := l.arg(1).(*table)
	if !ok {
		r.raiseRedisError("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	named := false
	t.each(func(key, v value) bool {
		word, ok := toText(key)
		if !ok {
			r.raiseRedisError("named argument key given to redis.register_function is not a string")
		}
		switch s, isText := toText(v); strings.ToLower(word) {
		case "function_name":
			fn.Name, named = s, true
			if !isText {
				r.raiseRedisError("function_name argument given to redis.register_function must be a string")
			}
		case "description":
			fn.Description, fn.Described = s, true
			if !isText {
				r.raiseRedisError("description argument given to redis.register_function must be a string")
			}
		case "callback":
			callback = v
			if typeName(v) != "function" {
				r.raiseRedisError("callback argument given to redis.register_function must be a function")
			}
		case "flags":
			list, ok := v.(*table)
			if !ok {
				r.raiseRedisError("flags argument to redis.register_function must be a table representing function flags")
			}
			fn.Flags = r.parseFlags(list)
		default:
			r.raiseRedisError("unknown argument given to redis.register_function")
		}
		return true
	})
	if !named {
		r.raiseRedisError("redis.register_function must get a function name argument")
	}
	if callback == nil {
		r.raiseRedisError("redis.register_function must get a callback argument")
	}
	return fn, callback
}

func (r *Runtime) parseFlags(list *table) (flags Flags) {
	for i := 1; list.at(i) != nil; i++ {
		r.charge(1)
		name, _ := list.at(i).(string)
		flag := FlagNamed(strings.ToLower(name))
		if flag == 0 {
			r.raiseRedisError("unknown flag given")
		}
		flags |= flag
	}
	return flags
}
