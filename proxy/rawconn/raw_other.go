//go:build !linux || 386 || s390x

package rawconn

// rawCalls is false because raw system calls are not implemented for this platform. Conn uses the
// methods of net.Conn instead, and the stubs below only make the package compile.
const rawCalls = false

func (c *Conn) rawRead(uintptr) bool  { return true }
func (c *Conn) rawWrite(uintptr) bool { return true }
func (c *Conn) rawPeek(uintptr)       {}

const peerClosing, peerGone = 0, 0

func pollState(uintptr) int16 { return 0 }

// Quiet always returns true, because without raw system calls only a read could tell. A closed
// connection then fails when it is used.
func (c *Conn) Quiet() bool { return true }
