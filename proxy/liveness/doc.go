// Package liveness finds out within about a second that a backend has become silent, and resets
// the proxy's connections to it.
//
// A machine that loses its power or its network sends no reset, so its connections stay open until
// a timeout ends them. A short timeout on responses would cut off slow backends. TCP_USER_TIMEOUT
// would too: Linux applies it to a peer that acknowledges every packet but does not read an upload,
// and to a connection that has merely lost two packets in a row. This package instead judges a
// backend by all connections to it together, and probes the backend before it concludes anything.
//
// The Watcher works in rounds, ten for each timeout. While a backend has requests in flight and
// completes none, each round reads the kernel's state of a sample of the backend's sockets. The
// Watcher makes the kernel send keepalive probes on quiet connections. If a packet stays
// unanswered, it opens further connections ("probes"). Any packet from the backend, except a
// retransmission, proves that the backend is alive. A backend that responds costs no system call,
// and an idle backend costs a single round for each health check.
//
// The kernel of a paused container or a hung machine still acknowledges packets, so from outside
// its application merely looks slow. If a pingd process has registered the backend, the Watcher
// therefore also probes that process, the backend's "owner". A running owner is never too busy to
// close a connection.
//
//	verdict      evidence                                     connections that are reset
//	Alive        any packet from the backend                  none
//	Unreachable  nine probes are unanswered                   those still connecting, if another
//	                                                          backend is up
//	Lost         also, an established connection has been     all established ones, too
//	             silent for the timeout although it was
//	             sent something
//	Frozen       no data for the timeout, and the owner's     all, if another backend is up
//	             kernel responds but the owner does not
//
// Unreachable is weak evidence, because a live backend with a full accept queue also drops
// connection attempts. Such a backend still answers on the connections that it has, so it never
// becomes Lost. Every verdict returns to Alive with the first packet (Frozen: the first data, or a
// response of the owner).
//
// The Watcher counts its own ticks and reads results from the kernel, so a proxy that was stopped
// or had no CPU does not blame its backends. Sockets are reset in the kernel, so the code that uses
// them sees an ordinary connection reset and applies its usual retry rules. That needs Linux;
// elsewhere NewWatcher returns nil, and nothing is watched.
package liveness
