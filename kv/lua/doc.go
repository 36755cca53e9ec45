// Package lua is the store's interpreter for Lua 5.1, with the libraries that Redis offers to
// scripts. It knows nothing about keys or commands; a Host runs the commands that a script calls.
//
// # Why an interpreter of its own
//
// The log holds a script and not its effects, so every replica runs the script and must get the
// same result. General-purpose interpreters do not guarantee that. Here there is no clock, random
// numbers come from the seed of the log entry, tables iterate in an order that depends only on the
// operations on them, and mathematical functions round identically on every CPU. The globals are
// read-only, so no script leaves anything behind for the next.
//
// # Budgets
//
// A timeout would stop a script at a different point on each replica. Instead the interpreter
// counts steps and allocated bytes (see Cost), and aborts a script that exceeds its budget. The
// counts are part of the log format. Entries below log format version 6 have only a fixed step
// limit and counted less work, and entries below version 4 used another parser. Both are still
// replayed exactly as they first ran.
//
// Code counts its own cost with these methods of Runtime, before it does the work. charge counts
// steps and allocate counts bytes. chargeRead counts the steps for reading some bytes, and
// chargeBytes also counts their memory. chargeExtra counts steps that entries below version 6 did
// not count. The amounts, such as len(s)/8, approximate the work, and cannot change within a
// version.
//
// # Design
//
// The parser builds a syntax tree, and the compiler turns each node into a Go closure. Running a
// script means calling these closures. A Lua error is a panic with a *luaError, which pcall
// recovers. Exceeding the budget is a panic that a script cannot catch. Error messages are those of
// Redis's interpreter, because scripts and clients can see them.
//
// A library function is a Go function that takes a *nativeCall, named l, and returns a list of
// values. Its methods resemble Lua's C API: l.checkString(1) returns the first argument or raises an
// error, and l.optInteger(2, 10) returns the second argument or the default 10. Methods that raise
// an error, such as fail and argError, do not return.
package lua
