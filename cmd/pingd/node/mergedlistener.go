package node

import (
	"errors"
	"net"
	"sync"
)

// mergedListener accepts the connections of several listeners, for a server that takes only one.
type mergedListener struct {
	listeners []net.Listener
	accepted  chan acceptResult
	closed    chan struct{}
	close     func() error
}

type acceptResult struct {
	conn net.Conn
	err  error
}

// mergeListeners returns a listener that stands for all of listeners and has the address of the
// first, or nil if there are none.
func mergeListeners(listeners []net.Listener) net.Listener {
	switch len(listeners) {
	case 0:
		return nil
	case 1:
		return listeners[0]
	}
	m := &mergedListener{listeners: listeners, accepted: make(chan acceptResult), closed: make(chan struct{})}
	m.close = sync.OnceValue(func() (err error) {
		close(m.closed)
		for _, ln := range listeners {
			err = errors.Join(err, ln.Close())
		}
		return err
	})
	for _, ln := range listeners {
		go m.forward(ln)
	}
	return m
}

// forward passes the connections and errors of one listener to Accept until m is closed.
func (m *mergedListener) forward(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		select {
		case m.accepted <- acceptResult{conn, err}:
		case <-m.closed:
			if err == nil {
				_ = conn.Close() // nothing was written
			}
			return
		}
	}
}

func (m *mergedListener) Accept() (net.Conn, error) {
	select {
	case r := <-m.accepted:
		return r.conn, r.err
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *mergedListener) Close() error   { return m.close() }
func (m *mergedListener) Addr() net.Addr { return m.listeners[0].Addr() }
