// Package dedup stores replies by request token, so that a retried request gets the first reply
// again instead of taking effect twice. The table is limited in time, number of tokens and bytes.
// It is deterministic, and can be frozen cheaply for a snapshot. It does not depend on commands or
// the reply format.
package dedup
