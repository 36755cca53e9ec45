// Package direct balances the TCP connections to a virtual address with direct return, as LVS-DR does.
// The kernel changes only the Ethernet addresses and the TTL of each packet from a client, and the
// backend, which has the virtual address on its loopback interface, replies straight to the client.
// No packet passes through pingd: a [Balancer] only maintains an nftables table.
//
// # Choosing a backend
//
// The kernel hashes the client's address and port into one of 4096 buckets. Weighted rendezvous
// hashing assigns the buckets to the usable backends, so all proxies compute the same assignment, and a
// proxy that takes the address over sends each packet where its predecessor did.
//
// Hashing alone breaks connections whenever a backend gains buckets, because the backend resets the
// connections that it does not know. The table therefore records the backend of each flow (a client's
// address and port) and consults the buckets only for unknown flows. A flow whose bucket has been
// reassigned since it began is displaced. Only displaced flows depend on the record, so the holder of
// the address publishes only these in the store, and the other proxies load them in advance.
//
// # No packet is forwarded twice
//
// A machine can be both balancer and backend, and for a moment two machines can disagree about the
// backends or about who holds the address. A rule that forwards only on the holder would loop packets
// between a frozen former holder and its successor. Instead, every proxy forwards whatever clients send
// to it, and sets the TTL to [ForwardedTTL]. A packet that arrives with this TTL is delivered locally,
// and a packet with a lower TTL is dropped.
//
// # When pingd dies
//
// The table has the owner flag: the kernel deletes it with the process, and "nft flush ruleset" skips
// it. The address on the loopback interface has a lifetime of a few seconds, which [Loopback] renews.
// Until the addresses expire, the fence of the virtual address drops packets without ForwardedTTL,
// because the local TCP stack would otherwise reset the connections of all other backends.
//
// # Probes
//
// A health check uses the backend's own address, so it passes even if the backend ignores the virtual
// address, and a balancer that sees no replies cannot notice failed connections. The Balancer therefore
// sends each backend a SYN for the virtual address five times a second, the way a client's SYN would
// arrive, and resets the half-open connection. After a missed reply it also asks for the backend's MAC
// address. The result of each round changes the backend's state:
//
//	result of the round                           new state   new connections   open connections
//	SYN-ACK                                       accepting   yes               stay
//	RST                                           refusing    last resort       stay
//	no TCP reply for 3 rounds                     silent      last resort       stay
//	no TCP, ARP or NDP reply for 6 rounds         lost        no                are reset by another backend
package direct
