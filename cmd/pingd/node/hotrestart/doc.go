// Package hotrestart lets a new process take over the listeners of a running process, so that a
// restart loses no connection:
//
//	new process                      Unix socket                 old process
//	Take ───────────── connects ────────────────────────────────▶ Offer.Run
//	     ◀──────────── names and descriptors (SCM_RIGHTS) ──────
//	both processes now serve on the same sockets
//	Inheritance.Done ─ "go" ────────────────────────────────────▶ Run returns; the process stops
//
// The sockets stay open throughout, and either process accepts the connections that wait in the
// kernel's queue. If the new process fails before Done, the old process keeps serving.
//
// HTTP/3 needs more, because all QUIC connections share one UDP socket ([Packets]), and the kernel
// cannot route a packet to the process that owns its connection. Each process therefore starts its
// connection IDs with a random tag. After Done only the new process reads the socket, and it relays
// packets with another tag to the old process over a socket pair:
//
//	clients ── socket ─▶ new process ── own tag ─▶ quic-go
//	                          └── other tags, relayed ─▶ old process ── own tag ─▶ quic-go
//	                                                        └── other tags ─▶ its predecessor
//
// Under systemd the two processes do not overlap, and the sockets pass through systemd's file
// descriptor store; see [Stored].
package hotrestart
