package simnet

import (
	"slices"
	"time"
)

// AwaitInput waits, without reading, until a read would not block. It returns false if the read
// deadline passes first. On a real socket, poll(2) does this.
func (c *Conn) AwaitInput() bool {
	return c.in.await(func(segment) bool { return true })
}

// AwaitEnd waits, without reading, until either side has closed the connection, even if unread
// bytes precede the end. It returns false if the read deadline passes first.
func (c *Conn) AwaitEnd() bool {
	return c.in.await(func(s segment) bool { return s.err != nil })
}

// await waits until reads fail or a wanted segment has arrived. It returns false if the read
// deadline passes first. A stream is one direction of a connection, and its queue holds segments:
// bytes or the end of the stream, each with its time of arrival. s.wait releases s.mu.
func (s *stream) await(wanted func(segment) bool) bool {
	for {
		open, linksChanged := s.net.passable(s.link)
		s.mu.Lock()
		index := slices.IndexFunc(s.queue, wanted)
		switch {
		case s.readErr != nil:
			s.mu.Unlock()
			return true
		case hasCome(s.readDeadline):
			s.mu.Unlock()
			return false
		case index < 0: // nothing wanted has been sent yet
			s.wait(nil, s.readDeadline, time.Time{})
		case !open: // the link is cut or frozen
			s.wait(linksChanged, s.readDeadline, time.Time{})
		case !hasCome(s.queue[index].arrives): // still in flight
			s.wait(nil, s.readDeadline, s.queue[index].arrives)
		default:
			s.mu.Unlock()
			return true
		}
	}
}
