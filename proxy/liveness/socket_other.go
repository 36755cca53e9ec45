//go:build !linux

package liveness

// Other systems do not report the state of a connection in the same way, so nothing is watched.

// startProbe is nil, which makes NewWatcher return nil.
var startProbe probeFunc

func newSocket(RawSocket) socket { return nil }
