//go:build e2e

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// quietTime is how long an open connection must be silent before the response is considered
// complete. Over loopback, data arrives within microseconds.
const quietTime = 250 * time.Millisecond

// observation holds the data that the client and the backend received during one check.
type observation struct {
	Client   string // all bytes that the client received
	Closed   bool   // the proxy closed the client's connection
	Backend  string // all bytes that the backend received, on all connections
	Requests int    // the number of requests that the backend received
}

// Status returns the status code of the last response, or "" if there was no response.
func (s *observation) Status() string {
	const prefix = "HTTP/1.1 "
	i := strings.LastIndex(s.Client, prefix)
	start, end := i+len(prefix), i+len(prefix)+3
	if i < 0 || len(s.Client) < end {
		return ""
	}
	return s.Client[start:end]
}

// Refused reports whether the proxy responded with an error and closed the connection.
func (s *observation) Refused() bool {
	st := s.Status()
	return s.Closed && len(st) == 3 && (st[0] == '4' || st[0] == '5')
}

// recordingBackend is a backend that records what it receives and sends a canned response.
type recordingBackend struct {
	ln net.Listener
	wg sync.WaitGroup

	mu       sync.Mutex
	response string // sent for each request
	closes   bool   // close the connection after the response
	reset    bool   // close it with a TCP reset
	received strings.Builder
	requests int
	open     map[net.Conn]bool
}

// newRecordingBackend listens on a free loopback port.
func newRecordingBackend(ctx context.Context) (*recordingBackend, error) {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	b := &recordingBackend{ln: ln, response: helloResponse, open: map[net.Conn]bool{}}
	b.wg.Go(b.accept)
	return b, nil
}

const helloResponse = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"

// Addr returns the address that the backend listens on.
func (b *recordingBackend) Addr() string { return b.ln.Addr().String() }

// Close closes the listener and all connections, and waits for their goroutines.
func (b *recordingBackend) Close() error {
	err := b.ln.Close()
	b.mu.Lock()
	for c := range b.open {
		_ = c.Close()
	}
	b.mu.Unlock()
	b.wg.Wait()
	return err
}

func (b *recordingBackend) accept() {
	for {
		c, err := b.ln.Accept()
		if err != nil {
			return
		}
		b.mu.Lock()
		b.open[c] = true
		b.mu.Unlock()
		b.wg.Go(func() {
			b.serve(c)
			_ = c.Close()
			b.mu.Lock()
			delete(b.open, c)
			b.mu.Unlock()
		})
	}
}

// serve responds as soon as it has received a request's headers. It records bodies without parsing
// them.
func (b *recordingBackend) serve(c net.Conn) {
	var pending string
	buf := make([]byte, 32<<10)
	for {
		n, err := c.Read(buf)
		if n > 0 {
			pending += string(buf[:n])
			b.mu.Lock()
			b.received.Write(buf[:n])
			requests := strings.Count(pending, " HTTP/1.1\r\n") + strings.Count(pending, " HTTP/1.0\r\n")
			headerComplete := strings.Contains(pending, "\r\n\r\n")
			response, closes, reset := b.response, b.closes, b.reset
			if headerComplete {
				b.requests += requests
			}
			b.mu.Unlock()
			if headerComplete {
				pending = ""
				_, _ = io.WriteString(c, response)
				if reset {
					_ = c.(*net.TCPConn).SetLinger(0)
					return
				}
				if closes {
					_ = c.(*net.TCPConn).CloseWrite()
					_ = c.SetReadDeadline(time.Now().Add(quietTime))
					_, _ = io.Copy(io.Discard, c)
					return
				}
			}
		}
		if err != nil {
			return
		}
	}
}

// prepare sets the response for a requirement and discards the recorded data.
func (b *recordingBackend) prepare(req *requirement) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.response = req.Response
	b.closes = req.BackendClose != keepOpen
	b.reset = req.BackendClose == closeWithReset
	if req.Response == "" && req.BackendClose == keepOpen {
		b.response = helloResponse
	}
	b.received.Reset()
	b.requests = 0
}

// probeProxy sends a requirement's request to the proxy at addr, whose only backend is b. It
// returns the data that the client and the backend received.
func probeProxy(ctx context.Context, addr string, b *recordingBackend, req *requirement) (*observation, error) {
	b.prepare(req)
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, req.Request); err != nil {
		return nil, err
	}
	if req.HalfClose {
		if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
			return nil, err
		}
	}
	s := &observation{}
	var got strings.Builder
	buf := make([]byte, 64<<10)
	for {
		_ = conn.SetReadDeadline(time.Now().Add(quietTime))
		n, err := conn.Read(buf)
		got.Write(buf[:n])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			s.Closed = true
			break
		}
	}
	s.Client = got.String()
	b.mu.Lock()
	s.Backend, s.Requests = b.received.String(), b.requests
	b.mu.Unlock()
	return s, nil
}
