// Package clusterstatus collects the status of all processes of a cluster and merges it into the
// state that a monitor shows.
//
// Every process announces the address of its admin listener in the store, under Prefix. The
// collector requests /status from each of those addresses, and /status/past to fill gaps in the
// history.
//
//	/pingd/nodes/* ──watch──► list ──GET /status each──► ProcessStatus ──merge──► cluster.State
package clusterstatus
