// Package top shows in a terminal what the monitor's page shows: the health of the cluster, its
// leader and the latest event, then stores, servers, hosts and processes.
//
//	a monitor's API ──Client.Fetch──► Snapshot ──Lines──► styled text ──► a screen, or a pipe
//	                  each second                pure
package top
