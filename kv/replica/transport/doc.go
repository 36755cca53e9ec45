// Package transport connects the nodes of a store. Each node has one listener, the cluster bus,
// that accepts every kind of connection from other nodes.
//
// # Handshake
//
// A handshake states the purpose of each connection, and proves in both directions that the peers
// know the cluster's secret.
//
//	dialer                                       listener
//	  magic, version, purpose, cluster, name,
//	  instance, nonce, proof               ---->
//	                                       <----  status, cluster, name, instance,
//	                                              nonce, proof
//	  proof                                ---->
//	                                       <----  status
//
// The size and duration of the handshake are limited, so an unauthenticated connection costs one
// small buffer for a few seconds.
//
// A proof is an HMAC-SHA256, keyed with the secret, of the sender's role and everything that both
// sides have sent. The dialer proves itself first, because anybody who obtains a proof can test
// guesses of the secret offline, and a listener would hand one to every stranger. For compatibility
// with older nodes (log format version 3 and earlier), that first proof takes the place of the
// second half of the dialer's nonce.
//
// This package encrypts nothing. Run the bus over TLS, or on a trusted network.
//
// # Connections
//
// After the handshake, a connection carries one of two protocols. Raft and Replication connections
// carry Raft's requests (see Network), in the encoding of hashicorp/raft and of appendcodec.go
// respectively. Forward and Control connections carry numbered requests and responses, many at a
// time (see Client and Handler).
//
// In these comments, "the library" is hashicorp/raft. RaftTransport corrects its outgoing requests,
// and receiver corrects the incoming ones. docs/raft.md lists these corrections and their reasons.
package transport
