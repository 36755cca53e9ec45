package server

import (
	"sync"

	"pingd/kv/resp/session"
	"pingd/kv/server/pubsub"
)

// publishedInfo is a copy of the connection's state as of its last pass. It lets other goroutines
// describe the connection without touching the fields that belong to its own goroutine.
type publishedInfo struct {
	sync.Mutex
	session.Info
}

// updateInfo publishes the current state of the connection for CLIENT LIST.
func (c *conn) updateInfo() {
	c.info.Lock()
	defer c.info.Unlock()
	info := &c.info.Info
	info.User, info.Name, info.Lib = c.User, c.Name, c.Lib
	info.DB, info.Proto = c.DB, c.Proto
	info.Channels = c.subs.Count(pubsub.Channel)
	info.Patterns = c.subs.Count(pubsub.Pattern)
	info.Shards = c.subs.Count(pubsub.Shard)
	info.ReadOnly, info.NoEvict, info.NoTouch = c.ReadOnly, c.NoEvict, c.NoTouch
	info.Active = c.lastActive
	info.MultiMem = c.multi.bytes     // memory of MULTI and WATCH
	info.Arrived = int(c.input.bytes) // input that has been received but has not run
	info.Queued = -1                  // as in Redis, for a connection outside MULTI
	if c.multi.isOpen() {
		info.Queued = len(c.multi.queue)
	}
	if c.lastCommand != nil {
		info.Last = c.lastCommand.Name
	}
}

// Info describes the connection for CLIENT LIST and CLIENT INFO. It adds the values that any
// goroutine may read to the copy that updateInfo has published. It is safe for concurrent use.
func (c *conn) Info() session.Info {
	c.info.Lock()
	info := c.info.Info
	c.info.Unlock()
	info.ID = c.ID
	info.Addr, info.LAddr = c.Addr, hostPort(c.nc.LocalAddr())
	info.Created = c.created
	info.Closing, info.Monitor = c.closing.Load(), c.monitoring.Load()
	info.Unread = c.output.size() + int(c.unreadBytes.Load())
	st := c.tracker.State()
	info.Tracking, info.BCast = st.On, st.BCast
	info.Broken, info.Redirect = st.Broken, st.Redirect
	c.waiting.Lock()
	info.Blocked = c.waiting.end != nil
	c.waiting.Unlock()
	return info
}
