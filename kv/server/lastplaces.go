package server

import (
	"math"
	"net"
	"sync"
	"time"

	"pingd/kv/socket"
	"pingd/kv/spec"
)

// Once there are maxclients connections, a few clients of this machine are still served, so that
// an operator can see who they are, close some or raise the limit. Other commands get the error
// that every other client gets.

const (
	// lastPlaces is the number of these connections. A new one takes the place of the oldest.
	lastPlaces = 8
	// firstCommand is how long one of them may be silent before it gets the error, as clients
	// expect that send nothing at first.
	firstCommand = 300 * time.Millisecond

	msgMaxClients = "ERR max number of clients reached"
)

// serveLast serves c if it may have one of the last places.
func (s *Server) serveLast(c *conn, conns *sync.WaitGroup) bool {
	from, ok := c.nc.RemoteAddr().(*net.TCPAddr)
	if !ok || !from.IP.IsLoopback() {
		return false
	}
	slot, _ := s.last.Add(lastPlaces, true, c.Drop)
	conns.Go(func() {
		defer slot.Release()
		raw := socket.BelowTLS(c.nc)
		raw.SetReadDeadline(time.Now().Add(firstCommand)) //nolint:errcheck // closed already
		spoke := socket.AwaitInput(raw)
		raw.SetReadDeadline(time.Time{}) //nolint:errcheck // closed already
		if added, _ := s.clients.Add(c.ID, c, math.MaxInt64, false); !spoke || !added {
			s.clients.Remove(c.ID)
			s.reject(c.nc)
			return
		}
		c.forOperators = true
		s.serve(c)
	})
	return true
}

// forOperators reports whether a connection with one of the last places may run the command.
func forOperators(cmd *command) bool {
	if cmd.Is(spec.ApplicationTraffic) {
		return false
	}
	return cmd.Group == spec.GroupServer || cmd.Group == spec.GroupConnection || cmd.Is(spec.Admin)
}
