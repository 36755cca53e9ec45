// Package hotrestart lets a new process take over the listeners of the one that runs, so that a
// restart loses no connection:
//
//	new process                      Unix socket                 old process
//	Take ───────────── connects ────────────────────────────────▶ Offer.Run
//	     ◀──────────── names and descriptors (SCM_RIGHTS) ──────
//	serves on the same sockets, beside the old one
//	Inheritance.Done ─ "go" ────────────────────────────────────▶ Run returns: it stops
//
// The sockets stay open throughout: a connection that waits in the kernel's queue is accepted by
// either process. If the new process fails before Done, the old one continues.
//
// A UDP socket (Packets) has no queue for each connection. From Done on the new process reads all packets,
// and passes those of the old one's connections to it, which it tells by the connections' IDs:
//
//	clients ── socket ─▶ new process ── its own ─▶ quic-go
//	                          └── others, relayed ─▶ old process ── its own ─▶ quic-go
//	                                                     └── others ─▶ the one before
//
// Under systemd the two processes do not overlap, and the sockets pass through its file descriptor store: see Stored.
package hotrestart
