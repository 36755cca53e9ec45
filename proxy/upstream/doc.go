// Package upstream manages the backends behind the proxy: membership, health checks, slots, the
// queue for slots, and idle connections.
//
// A Backend is the description of a backend, as parsed from the configuration or the registry. A
// Server is that backend at run time, with its health, counters and connections. A Set holds the
// Servers of one service, which are called its members.
//
// A Set receives the complete list of backends at each change, and keeps the state of those that
// remain. Each Server is checked by its own goroutine from the moment it is added. A removed Server
// gets no new requests and its idle connections are closed, but requests in flight finish.
//
// # Slots and the queue
//
// Each request holds a slot of its backend while it is in flight, and Backend.MaxConn limits the
// slots. A Picker chooses a backend and takes a slot without a lock. If no slot is free, the
// request waits in the Set's queue, which is served in order of arrival. Requests also wait there
// at startup, until the first health checks have finished, and for a short time after the last
// backend has gone down (Config.Hold).
//
// Goroutines use Set.Acquire, Server.TakeIdle, Server.Dial and Server.Keep. Event loops must not
// block, so they have their own Pickers and connections, and use Set.Wait and the methods in
// nonblocking.go.
package upstream
