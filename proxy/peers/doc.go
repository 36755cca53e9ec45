// Package peers shares state among the proxies of a cluster. Each proxy writes keys to the store
// and watches the keys of the others:
//
//	/pingd/proxy/state/<proxy>              the backends that the proxy found down
//	/pingd/proxy/servers/<service>/<name>   an operator's override for a backend
//	/pingd/proxy/maintenance/<host/path>    a site or path that is closed for maintenance
//	/pingd/proxy/tickets                    TLS session ticket keys, encrypted
//	/pingd/proxy/acme/...                   see package acme
//	/pingd/rate/<proxy>                     request counts of busy clients
//
// The state of a proxy serves two purposes. Other proxies count it as a vote on the health of each
// backend (see package health). The proxy itself reads it after a restart, so that it does not send
// requests to backends that it knew to be down. A proxy rewrites its state every few seconds, and
// its vote counts only while the value keeps changing, so the clocks of the proxies need not agree.
//
// A state expires ten minutes after its proxy stopped, an override 30 days after its backend
// disappeared, ticket keys after two days and request counts within seconds. Without a store, each
// proxy decides alone and overrides last until it exits.
package peers
