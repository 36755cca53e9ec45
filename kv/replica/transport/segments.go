package transport

import (
	"net"

	"pingd/kv/socket"
)

// Segments counts the TCP segments that carried data.
type Segments struct {
	Sent uint64
	Lost uint64 // retransmitted, and not reported as duplicates by the receiver
}

// peerConn describes a connection after its handshake.
type peerConn struct {
	name     string // the other node
	purpose  Purpose
	dialed   bool     // this node opened the connection
	reported Segments // the counts that TakeSegments has returned so far
}

// notePeer records which node is at the other end of a tracked connection.
func (b *Bus) notePeer(c net.Conn, peer peerConn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, open := b.conns[c]; open {
		b.conns[c] = &peer
	}
}

// TakeSegments returns, by node name, the segments that open connections have sent since the last
// call. The counts are zero on systems other than Linux.
func (b *Bus) TakeSegments() map[string]Segments {
	b.mu.Lock()
	defer b.mu.Unlock()
	byNode := map[string]Segments{}
	for c, peer := range b.conns {
		if peer == nil {
			continue
		}
		total, sum := segmentsOf(socket.BelowTLS(c)), byNode[peer.name]
		if total.Sent < peer.reported.Sent { // the kernel's counter has wrapped, or c is closed
			peer.reported = total
		}
		total.Lost = max(total.Lost, peer.reported.Lost) // Lost decreases when a duplicate is reported
		sum.Sent += total.Sent - peer.reported.Sent
		sum.Lost += total.Lost - peer.reported.Lost
		byNode[peer.name], peer.reported = sum, total
	}
	return byNode
}
