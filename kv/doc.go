// Package kv assembles a store node from the Redis server (kv/server) and the replica (kv/replica),
// which owns the data (kv/engine). Apart from tuning the garbage collector, it only decides the
// order in which the two stop:
//
//	      ctx is done
//	            │
//	replica ────┴─ transfers leadership ─┐                               ┌─ stops
//	server  ─────────────────────────────┴─ finishes commands in flight ─┘
//
// Leadership is transferred before the port closes, so that clients find the new leader at once.
// The server stops before the replica, so that commands in flight can still be committed or
// forwarded, and their clients get replies.
//
// If etcd's API is on, its server (kv/etcd) shares the users of the Redis server, and starts and
// stops together with it.
package kv
