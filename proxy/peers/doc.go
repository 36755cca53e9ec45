// Package peers shares state between the proxies of a cluster, by keys in the store that
// all of them watch:
//
//	/pingd/proxy/state/<proxy>              servers that its checks found down: its vote, and its
//	                                        memory across restarts
//	/pingd/proxy/servers/<service>/<name>   an operator's override for a server
//	/pingd/proxy/tickets                    TLS session ticket keys, encrypted
//	/pingd/proxy/acme/...                   see package acme
//	/pingd/rate/<proxy>                     request counts of busy clients
//
// All keys are bounded in size and expire: a state ten minutes after its proxy stopped, an
// override after 30 days, the rest within seconds or two days. Without a store each proxy
// decides alone, and overrides last until it stops.
package peers
