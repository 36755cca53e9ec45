// Package certs provides TLS for the cluster's own ports: Redis, Raft, Sentinel, etcd and admin. It
// loads a process's certificate, its key and the trusted CAs, and builds both clients and servers from
// them. The proxy's certificates for HTTPS are handled by package tlscert instead.
//
//	Open ---> Reloader --- Listen(auth) ---------> net.Listener; the handshake runs at the first Read
//	                 \---- ServerConfig(auth) ---> *tls.Config, for net/http
//	                  \--- Dial -----------------> a connection to a verified server
//
// During a handshake, at most once a second, the Reloader checks whether the files have changed.
// New certificates apply to new connections. If the changed files cannot be loaded, the old
// certificates stay in use.
//
// The minimum version is TLS 1.2, and TLS 1.3 between nodes. Session resumption is disabled, so
// that every connection verifies the client's certificate against the current CAs.
package certs
