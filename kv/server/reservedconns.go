package server

import (
	"math"
	"net"
	"sync"
	"time"

	"pingd/kv/socket"
	"pingd/kv/spec"
)

// When maxclients is reached, a few reserved connections from the local machine are still accepted,
// so that an operator can list the clients, close some of them or raise the limit. Any other
// command on such a connection gets the usual maxclients error.

const (
	// maxReservedConns is the number of reserved connections. A new connection displaces the
	// oldest.
	maxReservedConns = 8
	// firstCommandTimeout is how long a reserved connection may stay silent before it gets the
	// maxclients error. Some clients send nothing at first and expect to read that error.
	firstCommandTimeout = 300 * time.Millisecond

	msgMaxClients = "ERR max number of clients reached"
)

// serveReserved serves c as a reserved connection. It returns false if the client is not local.
func (s *Server) serveReserved(c *conn, conns *sync.WaitGroup) bool {
	from, ok := c.nc.RemoteAddr().(*net.TCPAddr)
	if !ok || !from.IP.IsLoopback() {
		return false
	}
	slot, _ := s.reservedConns.Add(maxReservedConns, true /* may be displaced */, c.Drop)
	conns.Go(func() {
		defer slot.Release()
		raw := socket.BelowTLS(c.nc)
		raw.SetReadDeadline(time.Now().Add(firstCommandTimeout)) //nolint:errcheck // fails only if the connection is closed
		hasInput := socket.AwaitInput(raw)
		raw.SetReadDeadline(time.Time{}) //nolint:errcheck // fails only if the connection is closed
		added, _ := s.clients.Add(c.ID, c, math.MaxInt64 /* ignore maxclients */, false /* login pending */)
		if !hasInput || !added {
			s.clients.Remove(c.ID)
			s.rejectConn(c.nc)
			return
		}
		c.reserved = true
		s.serveConn(c)
	})
	return true
}

// allowedOnReservedConn reports whether a reserved connection may run the command. Commands that
// applications send routinely, such as PING, are refused although they belong to the groups below.
func allowedOnReservedConn(cmd *command) bool {
	if cmd.Is(spec.ApplicationTraffic) {
		return false
	}
	return cmd.Group == spec.GroupServer || cmd.Group == spec.GroupConnection || cmd.Is(spec.Admin)
}
