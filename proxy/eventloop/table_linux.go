//go:build amd64 || arm64

package eventloop

import (
	"syscall"

	"pingd/proxy/rawconn"
)

// fdEntry is the state of one of a loop's descriptors.
type fdEntry struct {
	client     *client // at most one of client and backend is set; neither for a listener or the mailbox
	backend    *backendConn
	gen        uint32 // generation; 0 if the entry is unused
	events     uint32 // the events that epoll reports
	registered bool   // the descriptor has been added to the epoll instance
}

// fdTable holds a loop's descriptors, their epoll registrations and their deadlines. Both slices
// are indexed by descriptor.
type fdTable struct {
	ep           int32 // the epoll instance
	fds          []fdEntry
	deadlines    []rawconn.Instant // 0: none
	nextDeadline rawconn.Instant   // no deadline is earlier
	gen          uint32            // the most recent generation
}

// never is later than every deadline.
const never = rawconn.Instant(1<<63 - 1)

// add adds fd to the table without registering it with epoll.
func (t *fdTable) add(fd int32, c *client, backend *backendConn) {
	for int(fd) >= len(t.fds) {
		n := max(64, 2*len(t.fds), int(fd)+1)
		t.fds = append(t.fds, make([]fdEntry, n-len(t.fds))...)
		t.deadlines = append(t.deadlines, make([]rawconn.Instant, n-len(t.deadlines))...)
	}
	t.gen++
	if t.gen == 0 {
		t.gen = 1
	}
	t.fds[fd] = fdEntry{client: c, backend: backend, gen: t.gen}
}

// find returns the entry for the descriptor of ev, or nil if the socket has been closed since the
// event occurred.
func (t *fdTable) find(ev *event) *fdEntry {
	if int(ev.Fd) >= len(t.fds) {
		return nil
	}
	entry := &t.fds[ev.Fd]
	if entry.gen == 0 || entry.gen != uint32(ev.Pad) { // epoll returns the generation in Pad
		return nil
	}
	return entry
}

// The values of the last argument of setInterest.
const (
	removeWhenEmpty = true
	keepWhenEmpty   = false
)

// setInterest sets the events that epoll reports for fd. Epoll reports errors even with an empty
// mask. To prevent that, removeIfEmpty removes the descriptor from epoll if the mask is empty.
func (t *fdTable) setInterest(fd int32, mask uint32, removeIfEmpty bool) error {
	entry := &t.fds[fd]
	op := syscall.EPOLL_CTL_MOD
	switch {
	case mask == 0 && removeIfEmpty && entry.registered:
		op = syscall.EPOLL_CTL_DEL
	case mask == 0 && removeIfEmpty:
		return nil
	case !entry.registered:
		op = syscall.EPOLL_CTL_ADD
	case entry.events == mask:
		return nil
	}
	if err := epollCtl(t.ep, op, fd, entry.gen, mask); err != nil {
		return err
	}
	entry.events, entry.registered = mask, op != syscall.EPOLL_CTL_DEL
	return nil
}

// forget removes fd from the table. Closing it removes it from epoll too.
func (t *fdTable) forget(fd int32) {
	t.fds[fd] = fdEntry{}
	t.deadlines[fd] = 0
}

// setDeadline sets the deadline of fd. 0 means none.
func (t *fdTable) setDeadline(fd int32, at rawconn.Instant) {
	t.deadlines[fd] = at
	if at != 0 && at < t.nextDeadline {
		t.nextDeadline = at
	}
}

// sweep calls expire for each descriptor whose deadline has passed.
func (t *fdTable) sweep(now rawconn.Instant, expire func(fd int32)) {
	for fd := 0; fd < len(t.deadlines); fd++ {
		if d := t.deadlines[fd]; d != 0 && d <= now {
			t.deadlines[fd] = 0
			expire(int32(fd))
		}
	}
	t.nextDeadline = never
	for _, d := range t.deadlines {
		if d != 0 && d < t.nextDeadline {
			t.nextDeadline = d
		}
	}
}
