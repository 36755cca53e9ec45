// Package transport connects store nodes: one listener, the cluster bus, accepts every
// kind of connection between them. A handshake says what each connection is for and
// proves, both ways, that its ends know the cluster's secret.
//
//	dialer                                       listener
//	  magic, version, purpose, cluster, name,
//	  instance, nonce, proof               ---->
//	                                       <----  status, cluster, name, instance,
//	                                              nonce, proof
//	  proof                                ---->
//	                                       <----  status
//
// Length and time of everything before the last status are bounded, so an
// unauthenticated connection costs one small buffer for a few seconds.
//
// A proof is HMAC-SHA256 under the secret over the side's name and everything both
// sides sent. The first one, in the last half of what was the nonce of 25a7ce5, is the
// dialer's: a proof of the listener would let anybody who gets it test guesses of the secret.
// Nothing is encrypted: run the bus over TLS, or on a network whose operators are trusted.
//
// After the handshake a connection either carries Raft's requests (Network), in the library's
// encoding or in that of appendcodec.go, or numbered requests and replies, many at once (Client,
// Handler). docs/raft.md lists how this package corrects Raft's requests, and why.
package transport
