// Package respclient is a minimal Redis client for tests and load generators. It does not
// retry, reconnect or pool, so that callers see every fault, and it sends commands that were
// encoded once, so that it costs little.
package respclient
