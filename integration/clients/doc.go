// Package clients runs real Redis client libraries, each in a program of its own, against pingd or
// against Redis with Sentinel. docs/clients.md shows parts of these programs:
//
//	golang/goredis golang/rueidis golang/redigo   Go, a module of their own
//	python/redispy.py                             Debian's python3-redis
//	node/ioredis.mjs node/noderedis.mjs           npm, as node/package-lock.json says
//
// Each program has two modes. "features" tries a list of features and prints the result of each.
// "count" sends an increment every 20 ms and prints each outcome, and keeps going through
// failovers.
package clients
