// Package lincheck checks whether a store is linearizable, from what its clients sent and received
// and when. It knows nothing about the store. Each type is the history of one key: a Register, a
// Counter, a List or an ExpiringKey.
//
//	each client:  op := h.Begin(...); send the command and wait; h.End(op, outcome, reply)
//	at the end:   h.Check(...) lists the violations
//
// Begin and End take the time, so call them before a command is sent and after its reply has
// arrived. Clients may record concurrently, but not during Check.
package lincheck
