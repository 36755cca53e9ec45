package session

import (
	"cmp"
	"fmt"
	"time"
)

// Info describes a connection in CLIENT LIST.
type Info struct {
	ID          int64
	Addr, LAddr string // host:port of the client and of the server
	Name        string
	User        string
	Lib         [2]string // name and version (CLIENT SETINFO)
	DB          uint8
	Proto       uint8
	Channels    int // subscriptions to channels
	Patterns    int // subscriptions to patterns
	Shards      int // subscriptions to shard channels
	Queued      int // commands in MULTI; -1 = no transaction
	MultiMem    int // bytes of their arguments
	Arrived     int // bytes of commands that have arrived and not yet finished
	ReadOnly    bool
	NoEvict     bool
	NoTouch     bool
	Closing     bool
	Monitor     bool
	Blocked     bool
	Tracking    bool  // CLIENT TRACKING
	BCast       bool  // tracking is in broadcast mode
	Broken      bool  // the connection that receives its invalidation messages has closed
	Redirect    int64 // ID of that connection; -1 if tracking is off
	Created     time.Time
	Active      time.Time // when its last command finished
	Last        string    // name of its last command
	Unread      int       // bytes of replies not yet sent
}

// line formats the connection's line in CLIENT LIST. The fields that describe internals of Redis,
// such as fd and rbs, are constants.
func (c *Info) line(now time.Time) string {
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=0 name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d "+
		"multi=%d qbuf=%d qbuf-free=0 argv-mem=0 multi-mem=%d rbs=0 rbp=0 obl=0 oll=0 omem=%d tot-mem=%d events=r "+
		"cmd=%s user=%s redir=%d resp=%d lib-name=%s lib-ver=%s",
		c.ID, c.Addr, c.LAddr, c.Name, int(now.Sub(c.Created).Seconds()), int(now.Sub(c.Active).Seconds()),
		c.flags(), c.DB, c.Channels, c.Patterns, c.Shards, c.Queued, c.Arrived, c.MultiMem, c.Unread, c.Unread+c.MultiMem,
		cmp.Or(c.Last, "NULL"), cmp.Or(c.User, "default"), c.Redirect, c.Proto, c.Lib[0], c.Lib[1])
}

func (c *Info) flags() string {
	flags := ""
	for _, f := range []struct {
		letter string
		set    bool
	}{
		{"O", c.Monitor},
		{"P", c.Subscribed()},
		{"x", c.Queued >= 0},
		{"b", c.Blocked},
		{"t", c.Tracking},
		{"R", c.Broken},
		{"B", c.BCast},
		{"A", c.Closing},
		{"r", c.ReadOnly},
		{"T", c.NoTouch},
		{"e", c.NoEvict},
	} {
		if f.set {
			flags += f.letter
		}
	}
	if flags == "" {
		return "N"
	}
	return flags
}

// isType reports whether the client has the type kind. Every client is either normal or pubsub,
// because nodes do not replicate over Redis connections.
func (c *Info) isType(kind string) bool {
	pubsub := c.Subscribed()
	return (kind == "normal" && !pubsub) || (kind == "pubsub" && pubsub)
}

// validType reports whether kind is one of Redis's client types.
func validType(kind string) bool {
	switch kind {
	case "normal", "master", "replica", "slave", "pubsub":
		return true
	}
	return false
}

// Subscribed reports whether the client has subscriptions.
func (c *Info) Subscribed() bool { return c.Channels+c.Patterns+c.Shards > 0 }
