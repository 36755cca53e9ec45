package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/lua"
)

// A function runs with the rights of its caller, so anyone who controls its code gains the rights
// of every caller. Libraries therefore belong either to operators or to applications
// (lua.Library.Delegated):
//
//   - Applications cannot replace or remove a library that belongs to operators.
//   - A function in a library that belongs to applications never has more permissions than
//     acl.Applications, even if an operator calls it.
//
// A library belongs to operators unless it is known that an application loaded it. Entries below
// accessLevel, snapshots of 0.2 and Redis's formats do not record who loaded a library.

// cmdFunctionDelegate implements FUNCTION DELEGATE code: FUNCTION LOAD REPLACE on behalf of applications.
func cmdFunctionDelegate(c *Call) {
	lib, err := lua.ParseLibrary(c.Args[2])
	if err != nil {
		c.Fail(err.Error())
		return
	}
	lib.Delegated = true
	c.loadLibrary(lib)
}

// parseLibrary is lua.ParseLibrary for a library that will belong to the client.
func (c *Call) parseLibrary(source []byte) (*lua.Library, error) {
	lib, err := lua.ParseLibrary(source)
	if err == nil {
		lib.Delegated = !c.actsAsOperator()
	}
	return lib, err
}

// isProtected reports whether the client is forbidden to replace or remove a library, which may be
// nil.
func (c *Call) isProtected(lib *lua.Library) bool {
	return lib != nil && !lib.Delegated && !c.actsAsOperator()
}

func (c *Call) failProtected(lib *lua.Library) {
	c.Fail("NOPERM library '" + lib.Name + "' belongs to operators, as do all libraries that pingd 0.2 loaded. " +
		"An operator can hand it over to applications with FUNCTION DELEGATE <code>")
}

// withoutProtected returns the libraries that the client may install. It leaves out exact copies of
// protected libraries, so that an application that loads the same code at each start keeps working.
// If a protected library would change, it replies with an error and ok is false.
func (c *Call) withoutProtected(libs []*lua.Library) (allowed []*lua.Library, ok bool) {
	for _, lib := range libs {
		switch old := c.Store.Functions.Library(lib.Name); {
		case !c.isProtected(old):
			allowed = append(allowed, lib)
		case old.Source != lib.Source:
			c.failProtected(old)
			return nil, false
		}
	}
	return allowed, true
}

// protectedLibraries returns the libraries that remain when the client flushes all of them.
func (c *Call) protectedLibraries() (kept keyspace.Functions) {
	var libs []*lua.Library
	for _, lib := range c.Store.Functions.All() {
		if c.isProtected(lib) {
			libs = append(libs, lib)
		}
	}
	kept.Add(libs...) // their function names did not conflict before
	return kept
}
