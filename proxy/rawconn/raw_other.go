//go:build !linux || 386 || s390x

package rawconn

const rawCalls = false

func (c *Conn) rawRead(uintptr) bool  { return true }
func (c *Conn) rawWrite(uintptr) bool { return true }
func (c *Conn) rawPeek(uintptr)       {}

const peerClosing, peerGone = 0, 0

func pollState(uintptr) int16 { return 0 }

// Quiet always returns true, because without raw system calls only a read could tell. A closed
// connection then fails when it is used.
func (c *Conn) Quiet() bool { return true }
