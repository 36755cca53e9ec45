// Package certs loads a process's certificate, its key and the authorities that it trusts, and
// builds both sides of TLS from them.
//
//	Open ---> Reloader --- Listen(auth) ---> net.Listener: handshake at the first Read
//	 files      |    \---- Server(auth) ---> *tls.Config, for net/http
//	            |     \--- Dial -----------> a connection to a verified server
//	            |
//	  At a handshake, once a second at most, it checks whether the files have changed. New
//	  certificates apply to new connections. Files that cannot be loaded change nothing.
//
// The minimum is TLS 1.2, and 1.3 between nodes. There is no session resumption, so that every
// connection verifies the client's certificate with the current authorities.
package certs
