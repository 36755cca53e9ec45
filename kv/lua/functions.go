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

// Library is a library of functions. It is never changed once Register has returned it.
type Library struct {
	Name      string
	Source    string // with the first line
	Functions []Function
	Delegated bool // it belongs to applications, not to operators
}

// Function is what a library says of one of its functions.
type Function struct {
	Name        string
	Description string
	Described   bool // the description may be empty
	Flags       Flags
}

// Flags say what a script or function may do, and when it may run. Snapshots have them: never
// renumber.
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

// FlagNamed returns the flag of a name, 0 if there is none.
func FlagNamed(name string) Flags {
	if i := slices.Index(flagNames, name); i >= 0 {
		return 1 << i
	}
	return 0
}

// maxLoadSteps is how many steps the code of a library may take to register its functions.
const maxLoadSteps = 2_000_000

// msgName is the error for the name of a library or function.
const msgName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

// ParseLibrary reads the first line of a library, such as #!lua name=mylib. Its errors are those
// of Redis.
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
		case !strings.EqualFold(key, "name") || len(key) == len(word):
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
		return nil, errors.New("ERR " + msgName)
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

// loaded is a library in one runtime. Its functions share variables. What they keep there would
// differ between replicas, so after a call that has changed one, the code runs again.
type loaded struct {
	proto     *proto
	functions []*function // in the order of Library.Functions
	cost      Cost        // of running the code; zero if it ran without a budget
}

// Register runs the code of a library and notes the functions that it registers. steps is how
// many the code took; it may take no more than most. With a budget, Spent and Exceeded report
// on the code afterwards.
func (r *Runtime) Register(lib *Library, most int, budget Cost) (steps int, err error) {
	of, err := r.compileLibrary(lib)
	if err != nil {
		r.begin(budget, most)
		return 0, err
	}
	lib.Functions = nil
	most = min(most, maxLoadSteps)
	budget.Steps = min(budget.Steps, most)
	if err = r.load(lib, of, budget, most); err == nil && len(lib.Functions) == 0 {
		err = errors.New("ERR No functions registered")
	}
	if err != nil {
		delete(r.libraries, lib)
	}
	return r.steps, err
}

func (r *Runtime) compileLibrary(lib *Library) (*loaded, error) {
	if of := r.libraries[lib]; of != nil {
		return of, nil
	}
	_, body, _ := strings.Cut(lib.Source, "\n")
	p, err := compile([]byte("\n"+body), functionChunk, false)
	if err != nil {
		return nil, fmt.Errorf("ERR Error compiling function: %w", err)
	}
	r.makeRoom(len(lib.Source))
	of := &loaded{proto: p}
	r.libraries[lib] = of
	return of, nil
}

// load runs the code of a library. Then nothing changes what its functions share without notice.
func (r *Runtime) load(lib *Library, of *loaded, budget Cost, most int) error {
	r.begin(budget, most)
	r.globals, r.chunk, r.old, r.host, r.loading = r.loadGlobals, functionChunk, false, nil, lib
	r.registered = nil
	_, failure := r.protected(func() []value { return r.call(&function{proto: of.proto}) })
	of.functions, r.registered, r.loading, r.top = r.registered, nil, nil, nil
	if failure == "ERR "+ErrSteps.Error() {
		failure, r.exceeded = "ERR FUNCTION LOAD timeout", nil
	}
	if failure != "" {
		of.functions = nil
		return errors.New("ERR Error registering functions: " + failure)
	}
	for _, fn := range of.functions {
		keep(fn)
	}
	if r.budgeted && of.cost == (Cost{}) {
		of.cost = r.Spent()
		r.texts += of.cost.Bytes / codeBytes // the variables of the library stay in memory too
	}
	return nil
}

// reloadBudget is for running the code of a library again, which has ended within its limits before.
var reloadBudget = Cost{Steps: 100 * maxLoadSteps, Bytes: math.MaxInt}

// RunFunction runs the function of a library whose place in Library.Functions is i, and writes
// its reply, an error reply if it fails.
//
// If the call has a budget, load is the cost of running the code of the library, whether or not
// this runtime had to do so. changed reports that the next call has to run that code again.
func (r *Runtime) RunFunction(lib *Library, i int, call Call, out *resp.Writer) (load Cost, changed bool) {
	budgeted := call.Budget.Steps > 0
	of, err := r.compileLibrary(lib)
	if err == nil && (of.functions == nil || budgeted && of.cost == Cost{}) {
		known := *lib // its functions are registered once more
		known.Functions = nil
		budget := Cost{}
		if budgeted {
			budget = reloadBudget
		}
		err = r.load(&known, of, budget, maxLoadSteps)
	}
	if err != nil {
		r.begin(call.Budget, r.max)
		out.Fail(err.Error())
		return Cost{Steps: reloadBudget.Steps}, true
	}
	fn := of.functions[i]
	r.globals, r.chunk, r.changed = r.functionGlobals, functionChunk, false
	r.run(call, of.proto.isolated, out, func() []value { return r.call(fn, r.keys.fill(call.Keys), r.args.fill(call.Args)) })
	if r.changed {
		of.functions = nil
	}
	return of.cost, r.changed
}

// keep marks everything that a function reaches, so that a change of it is noticed.
func keep(v value) {
	todo := []value{v}
	for len(todo) > 0 {
		v, todo = todo[len(todo)-1], todo[:len(todo)-1]
		switch v := v.(type) {
		case *function:
			for _, c := range v.up {
				if !c.kept {
					c.kept = true
					todo = append(todo, c.v)
				}
			}
		case *table:
			if v.readOnly {
				continue
			}
			v.readOnly, v.kept = true, true
			for v.first < len(v.items) && v.items[v.first].v == nil {
				v.first++ // else the first traversal would, and count steps for it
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

// locked reports whether a table cannot be changed. One of a library can, and then no longer is
// what it was when the library was loaded.
func (r *Runtime) locked(t *table) bool {
	if t.kept {
		t.readOnly, t.kept, r.changed = false, false, true
	}
	return t.readOnly
}

// openFunctions makes the environments of libraries and of their functions.
func (r *Runtime) openFunctions() {
	onlyScripts := map[value]bool{"breakpoint": true, "debug": true, "replicate_commands": true}
	whileLoading := map[value]bool{"log": true, "REDIS_VERSION": true, "REDIS_VERSION_NUM": true}
	api, loadAPI := &table{}, &table{meta: r.scriptGlobals.meta}
	loadAPI.set("register_function", &function{native: r.registerFunction})
	r.scriptGlobals.get("redis").(*table).each(func(key, v value) bool {
		if !onlyScripts[key] {
			api.set(key, v)
		}
		if name, _ := key.(string); whileLoading[key] || strings.HasPrefix(name, "LOG_") {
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

// registerFunction is redis.register_function(name, callback), or the same with named arguments
// in a table.
func (r *Runtime) registerFunction(l *call) []value {
	var fn Function
	var callback value
	switch {
	case r.loading == nil:
		r.refuse("redis.register_function can only be called on FUNCTION LOAD command")
	case l.top() == 1:
		fn, callback = r.namedFunction(l)
	case l.top() == 2:
		name, ok := text(l.get(1))
		if !ok {
			r.refuse("first argument to redis.register_function must be a string")
		}
		if fn.Name, callback = name, l.get(2); typeName(callback) != "function" {
			r.refuse("second argument to redis.register_function must be a function")
		}
	default:
		r.refuse("wrong number of arguments to redis.register_function")
	}
	if !isFunctionName(fn.Name) {
		r.refuse(msgName)
	}
	lib := r.loading
	l.charge(len(lib.Functions)/8 + itemSteps)
	if slices.ContainsFunc(lib.Functions, func(f Function) bool { return f.Name == fn.Name }) {
		r.refuse("Function already exists in the library")
	}
	r.allocate(itemBytes + len(fn.Name) + len(fn.Description))
	lib.Functions = append(lib.Functions, fn)
	r.registered = append(r.registered, callback.(*function))
	return nil
}

// namedFunction reads the table of redis.register_function.
func (r *Runtime) namedFunction(l *call) (fn Function, callback value) {
	t, ok := l.get(1).(*table)
	if !ok {
		r.refuse("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	named := false
	t.each(func(key, v value) bool {
		word, ok := text(key)
		if !ok {
			r.refuse("named argument key given to redis.register_function is not a string")
		}
		switch s, isText := text(v); strings.ToLower(word) {
		case "function_name":
			if fn.Name, named = s, true; !isText {
				r.refuse("function_name argument given to redis.register_function must be a string")
			}
		case "description":
			if fn.Description, fn.Described = s, true; !isText {
				r.refuse("description argument given to redis.register_function must be a string")
			}
		case "callback":
			if callback = v; typeName(v) != "function" {
				r.refuse("callback argument given to redis.register_function must be a function")
			}
		case "flags":
			list, ok := v.(*table)
			if !ok {
				r.refuse("flags argument to redis.register_function must be a table representing function flags")
			}
			fn.Flags = r.flags(list)
		default:
			r.refuse("unknown argument given to redis.register_function")
		}
		return true
	})
	if !named {
		r.refuse("redis.register_function must get a function name argument")
	}
	if callback == nil {
		r.refuse("redis.register_function must get a callback argument")
	}
	return fn, callback
}

func (r *Runtime) flags(list *table) (flags Flags) {
	for i := 1; list.at(i) != nil; i++ {
		r.charge(1)
		name, _ := list.at(i).(string)
		flag := FlagNamed(strings.ToLower(name))
		if flag == 0 {
			r.refuse("unknown flag given")
		}
		flags |= flag
	}
	return flags
}
