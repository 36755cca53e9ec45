package eventloop

import (
	"errors"
	"net"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// Config configures an Engine. Exchange, Loops and Adopt are required.
type Config struct {
	// Exchange is the configuration that both engines share.
	Exchange exchange.Config
	// Loops is the number of event loops. A busy loop occupies a thread and one of the Go runtime's
	// processors (P), so GOMAXPROCS should leave some for other goroutines.
	Loops int
	// Sets lists the sets that the Router may choose. When a backend is removed from one of them,
	// the idle connections to it are closed at once.
	Sets []*upstream.Set
	// Spares limits the number of idle backend connections (nil: no limit).
	Spares *rawconn.Spares
	// Recorder returns the Recorder of one loop (nil: all loops call Exchange.Record).
	Recorder func() exchange.Recorder
	// Adopt takes over a client connection that a loop cannot serve. early holds the bytes that
	// have already been read from conn.
	Adopt func(conn net.Conn, early []byte, on *exchange.Listener) bool
}

// Port is a listener that the loops serve.
type Port struct {
	net.Listener
	On *exchange.Listener // the listener's name and settings
}

// errOutOfResources means that this process cannot open another connection.
var errOutOfResources = errors.New("out of descriptors, ports or memory")

// funcRecorder is an exchange.Recorder that calls a function, which may be nil.
type funcRecorder func(*exchange.Record)

func (p funcRecorder) Record(r *exchange.Record) {
	if p != nil {
		p(r)
	}
}

func (p funcRecorder) Flush() {}
