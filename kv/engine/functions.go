package engine

import (
	"errors"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/lua"
	"pingd/kv/rdb"
	"pingd/kv/resp"
)

var functionCommands = commandFuncs{
	"fcall":             func(c *Call) { callFunction(c, false /* readOnly */) },
	"fcall_ro":          func(c *Call) { callFunction(c, true /* readOnly */) },
	"function|delegate": cmdFunctionDelegate,
	"function|delete":   cmdFunctionDelete,
	"function|dump":     cmdFunctionDump,
	"function|flush":    cmdFunctionFlush,
	"function|list":     cmdFunctionList,
	"function|load":     cmdFunctionLoad,
	"function|restore":  cmdFunctionRestore,
}

// callFunction implements FCALL and FCALL_RO function numkeys [key ...] [arg ...]. It checks for
// errors in the same order as Redis.
func callFunction(c *Call, readOnly bool) {
	name := string(c.Args[1])
	lib, i := c.Store.Functions.Find(name)
	if lib == nil {
		c.Fail("ERR Function not found")
		return
	}
	n, ok := value.ParseInt(c.Args[2])
	switch {
	case !ok:
		c.Fail("ERR Bad number of keys provided")
		return
	case !c.checkNumKeys(n):
		return
	}
	host := c.newScriptHost(lib.Functions[i].Flags, true /* declared */, readOnly)
	if host == nil {
		return
	}
	words := c.Args[3:]
	host.function = name
	// A library that belongs to applications (Delegated) limits the permissions of its functions to
	// those of applications, whoever calls them.
	outer := c.access.delegated
	c.access.delegated = outer || lib.Delegated
	defer func() { c.access.delegated = outer }()
	host.runFunction(lib, i, lua.Call{Sum: name, Keys: words[:n], Args: words[n:], Seed: c.Random(), Host: host})
}

// registerLibrary runs the top-level code of a library, which registers its functions. The code may
// take up to maxSteps. On failure it replies with the error.
func (c *Call) registerLibrary(lib *lua.Library, maxSteps int) (steps int, ok bool) {
	steps, err := c.registerWithinBudget(lib, maxSteps)
	if err != nil {
		c.Fail(err.Error())
	}
	return steps, err == nil
}

// cmdFunctionLoad implements FUNCTION LOAD [REPLACE] code.
func cmdFunctionLoad(c *Call) {
	last := len(c.Args) - 1
	for _, arg := range c.Args[2:last] {
		if !isWord(arg, "REPLACE") {
			c.Fail("ERR Unknown option given: " + string(arg))
			return
		}
	}
	lib, err := c.parseLibrary(c.Args[last])
	if err != nil {
		c.Fail(err.Error())
		return
	}
	replace := last > 2
	if !replace && c.Store.Functions.Library(lib.Name) != nil {
		c.Fail("ERR Library '" + lib.Name + "' already exists")
		return
	}
	c.loadLibrary(lib)
}

// loadLibrary installs a library, replacing any library with the same name, and replies. A library
// that belongs to operators is protected: an application cannot change or remove it, not even with
// FUNCTION FLUSH. If an application loads an exact copy of such a library, withoutProtected leaves
// the copy out, and the command succeeds without a change.
func (c *Call) loadLibrary(lib *lua.Library) {
	libs, ok := c.withoutProtected([]*lua.Library{lib})
	if !ok {
		return
	}
	if _, ok := c.registerLibrary(lib, lua.MaxSteps); ok && c.addLibraries(&c.Store.Functions, libs...) {
		c.BulkString(lib.Name)
	}
}

// addLibraries adds libs to a set of libraries. If a function name is already taken, it replies
// with an error and returns false.
func (c *Call) addLibraries(to *keyspace.Functions, libs ...*lua.Library) bool {
	if taken := to.Add(libs...); taken != "" {
		c.Fail("ERR Function " + taken + " already exists")
		return false
	}
	return true
}

func cmdFunctionDelete(c *Call) {
	if lib := c.Store.Functions.Library(string(c.Args[2])); c.isProtected(lib) {
		c.failProtected(lib)
		return
	}
	if !c.Store.Functions.Delete(string(c.Args[2])) {
		c.Fail("ERR Library not found")
		return
	}
	c.OK()
}

// cmdFunctionFlush implements FUNCTION FLUSH [ASYNC|SYNC].
func cmdFunctionFlush(c *Call) {
	switch {
	case len(c.Args) > 3:
		c.Fail(resp.MsgBadSubcommand("function", c.Args[1]))
	case len(c.Args) == 3 && !isWord(c.Args[2], "ASYNC") && !isWord(c.Args[2], "SYNC"):
		c.Fail("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	default:
		c.Store.Functions = c.protectedLibraries()
		c.OK()
	}
}

// cmdFunctionList implements FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE].
func cmdFunctionList(c *Call) {
	var withCode, hasPattern bool
	var pattern []byte
	for i := 2; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !withCode && isWord(arg, "WITHCODE"):
			withCode = true
		case !hasPattern && isWord(arg, "LIBRARYNAME"):
			i++
			if i == len(c.Args) {
				c.Fail("ERR library name argument was not given")
				return
			}
			hasPattern, pattern = true, lowerBytes(c.Args[i])
		default:
			c.Fail("ERR Unknown argument " + string(arg))
			return
		}
	}
	start, n := len(c.Out), 0
	for _, lib := range c.Store.Functions.All() {
		if !hasPattern || c.matchPattern(pattern, lowerBytes([]byte(lib.Name))) {
			n++
			c.replyLibrary(lib, withCode)
		}
	}
	c.ArrayFrom(start, n)
}

// replyStrings appends bulk strings to the reply, without an array header.
func (c *Call) replyStrings(list ...string) {
	for _, s := range list {
		c.BulkString(s)
	}
}

// replyLibrary replies with one library of FUNCTION LIST.
func (c *Call) replyLibrary(lib *lua.Library, withCode bool) {
	fields := 3
	if withCode {
		fields++
	}
	c.Map(fields)
	c.replyStrings("library_name", lib.Name, "engine", "LUA", "functions")
	c.Array(len(lib.Functions))
	for _, fn := range lib.Functions {
		c.Map(3)
		c.replyStrings("name", fn.Name, "description")
		if fn.Described {
			c.BulkString(fn.Description)
		} else {
			c.Null()
		}
		c.BulkString("flags")
		names := fn.Flags.Names()
		c.Set(len(names))
		for _, name := range names {
			c.Status(name)
		}
	}
	if withCode {
		c.replyStrings("library_code", lib.Source)
	}
}

func cmdFunctionDump(c *Call) {
	c.require(c.Store.Functions.Bytes()/encodedPerStep, 2*c.Store.Functions.Bytes())
	var sources []string
	for _, lib := range c.Store.Functions.All() {
		sources = append(sources, lib.Source)
	}
	c.Bulk(rdb.AppendFunctionDump(nil, sources))
}

// cmdFunctionRestore implements FUNCTION RESTORE dump [FLUSH|APPEND|REPLACE].
func cmdFunctionRestore(c *Call) {
	policy := []byte("APPEND")
	if len(c.Args) == 4 {
		policy = c.Args[3]
	}
	flush, replace := isWord(policy, "FLUSH"), isWord(policy, "REPLACE")
	switch {
	case len(c.Args) > 4:
		c.Fail(resp.MsgBadSubcommand("function", c.Args[1]))
		return
	case !flush && !replace && !isWord(policy, "APPEND"):
		c.Fail("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	restored, ok := c.readFunctionDump(c.Args[2])
	if !ok {
		return
	}
	for _, lib := range restored.All() {
		if !flush && !replace && c.Store.Functions.Library(lib.Name) != nil {
			c.Fail("ERR Library " + lib.Name + " already exists")
			return
		}
	}
	libs, ok := c.withoutProtected(restored.All())
	if !ok {
		return
	}
	next := c.Store.Functions
	if flush {
		next = c.protectedLibraries()
	}
	if c.addLibraries(&next, libs...) {
		c.Store.Functions = next
		c.OK()
	}
}

// readFunctionDump loads the libraries in a dump. Together they may take as many steps as one
// script. On failure it replies with the error.
func (c *Call) readFunctionDump(dump []byte) (f keyspace.Functions, ok bool) {
	c.require(len(dump), rdb.MaxExpansion*len(dump))
	sources, err := rdb.ReadFunctionDump(dump)
	switch {
	case errors.Is(err, rdb.ErrChecksum), errors.Is(err, rdb.ErrVersion):
		c.Fail("ERR DUMP payload version or checksum are wrong")
		return f, false
	case errors.Is(err, rdb.ErrNoFunction):
		c.Fail("ERR given type is not a function")
		return f, false
	case err != nil:
		c.Fail("ERR failed loading the given functions payload")
		return f, false
	}
	left := lua.MaxSteps
	for _, source := range sources {
		lib, err := c.parseLibrary(source)
		if err == nil && f.Library(lib.Name) != nil {
			err = errors.New("ERR Library '" + lib.Name + "' already exists")
		}
		if err != nil {
			c.Fail(err.Error())
			return f, false
		}
		steps, ok := c.registerLibrary(lib, left)
		left = max(left-steps, 1)
		if !ok || !c.addLibraries(&f, lib) {
			return f, false
		}
	}
	return f, true
}

// Functions returns the number of libraries and of their functions. It takes no lock, so it does
// not wait for a running function.
func (e *Engine) Functions() (libraries, functions int64) {
	return e.libraries.Load(), e.libraryFunctions.Load()
}

// countFunctions updates the numbers that Functions returns. The caller holds the store's lock.
func (e *Engine) countFunctions() {
	libraries, functions := e.store.Functions.Len()
	if int64(libraries) != e.libraries.Load() || int64(functions) != e.libraryFunctions.Load() {
		e.libraries.Store(int64(libraries))
		e.libraryFunctions.Store(int64(functions))
	}
}
