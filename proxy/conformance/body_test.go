package conformance

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// eng.start(t, change, backends...) starts the proxy, and startBackend starts a backend that runs a
// script for each connection. hello is a 200 response with the body "hello". e.records receives the
// record of each request that has ended.

// TestContinue: the backend's 100 Continue reaches the client. If the backend rejects the request
// instead, the connection is closed, because the body has not been read.
func TestContinue(t *testing.T) { onEveryEngine(t, testContinue) }

func testContinue(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for { // a closed connection could fail the next POST
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			if strings.Contains(head, "/no") {
				_, _ = io.WriteString(c, "HTTP/1.1 417 No\r\nContent-Length: 0\r\n\r\n")
				_, _ = r.ReadByte()
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
			_, _ = r.Discard(3)
			_, _ = io.WriteString(c, hello)
		}
	}))
	p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
	if head := p.readHeaders(); status(head) != "100" {
		t.Fatal(head)
	}
	p.send("abc")
	if head := p.readHeaders(); status(head) != "200" {
		t.Fatal(head)
	}
	p = e.dial().send("POST /no HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
	if head := p.readHeaders(); status(head) != "417" || !strings.Contains(head, "Connection: close") {
		t.Fatal(head)
	}
	_, _ = p.readToEnd()
}

// TestEarlyResponse: a response reaches a client that is still uploading, and announces the end of
// the connection.
func TestEarlyResponse(t *testing.T) { onEveryEngine(t, testEarlyResponse) }

func testEarlyResponse(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, respondEarly("HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbig")))
	p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000000\r\n\r\n")
	go func() { _, _ = io.Copy(p, io.LimitReader(zeros{}, 4<<20)) }()
	if head := p.readHeaders(); status(head) != "413" || !strings.Contains(head, "Connection: close") || p.readBody(3) != "big" {
		t.Error(head)
	}
}

// earlyCloseConn is a connection to a backend that has responded to the request headers and closed.
// The first writes succeed, later writes fail, and only then can the response be read.
type earlyCloseConn struct {
	net.Conn
	response   *strings.Reader
	broken     chan struct{} // closed by the first failed write
	writes     atomic.Int64
	goodWrites int64 // writes that succeed
	once       sync.Once
}

func (r *earlyCloseConn) Write(p []byte) (int, error) {
	if r.writes.Add(1) <= r.goodWrites {
		return len(p), nil
	}
	r.once.Do(func() { close(r.broken) })
	return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
}

func (r *earlyCloseConn) Read(p []byte) (int, error) {
	<-r.broken
	if r.response.Len() > 0 {
		return r.response.Read(p)
	}
	return 0, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
}

func (r *earlyCloseConn) Close() error {
	r.once.Do(func() { close(r.broken) })
	return r.Conn.Close()
}

// TestResponseBeforeFailedWrite: a response that has arrived reaches the client even if writing the
// request headers or body has failed.
func TestResponseBeforeFailedWrite(t *testing.T) {
	const response = "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig"
	for _, c := range []struct {
		name, response, want string
		goodWrites           int64
	}{
		{"head", response, "413", 0},
		{"body", response, "413", 1},
		{"no response to the headers", "", "502", 0},
		{"no response to the body", "", "502", 1},
		{"half a response", response[:20], "502", 1},
	} {
		runCase(t, c.name, func(t *testing.T) {
			checks := startBackend(t, func(net.Conn, *bufio.Reader, int) {})
			e := goroutines.startDialing(t, func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := testkit.Dialer(t)(ctx, addr)
				if err != nil {
					return nil, err
				}
				return &earlyCloseConn{Conn: conn, response: strings.NewReader(c.response), broken: make(chan struct{}), goodWrites: c.goodWrites}, nil
			}, checks)
			p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n")
			testkit.Eventually(t, "the headers at the backend", func() bool { return e.set.Servers()[0].Requests.Load() == 1 })
			_, _ = p.Write([]byte("more")) // may be refused already
			head := p.readHeaders()
			if status(head) != c.want || !strings.Contains(head, "Connection: close\r\n") {
				t.Fatal(head)
			}
			if c.want == "413" && p.readBody(3) != "big" {
				t.Error("body lost")
			}
			_ = p.CloseWrite()
			_, _ = p.readToEnd()
		})
	}
}

// TestHalfSentRequestEndsTheConnection: a backend that responds before it has read the complete
// request would mistake the next request for the rest of the first.
func TestHalfSentRequestEndsTheConnection(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		e := goroutines.startDialing(t, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := testkit.Dialer(t)(ctx, addr)
			if err != nil {
				return nil, err
			}
			return &earlyCloseConn{Conn: conn, response: strings.NewReader(hello), broken: make(chan struct{})}, nil
		}, startBackend(t, func(net.Conn, *bufio.Reader, int) {}))
		p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
		if head := p.readHeaders(); status(head) != "200" || !strings.Contains(head, "Connection: close\r\n") || p.readBody(5) != "hello" {
			t.Fatal(head)
		}
		_ = p.CloseWrite()
		p.expectClosed()
		if r := <-e.records; r.End != exchange.EndEarly {
			t.Errorf("recorded as %q", r.End)
		}
		if n := e.set.Servers()[0].View().Idle; n != 0 {
			t.Errorf("%d connections kept", n)
		}
	})
}

// zeros is an endless source of zero bytes.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// TestUploadStreamsInConstantMemory: a request body is forwarded as it arrives, and is not
// buffered.
func TestUploadStreamsInConstantMemory(t *testing.T) {
	onBothEnginesSerially(t, testUploadStreamsInConstantMemory)
}

func testUploadStreamsInConstantMemory(t *testing.T, eng engine) {
	var got atomic.Int64
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, _ := readHeaders(r)
		buf := make([]byte, 32<<10)
		for left := contentLength(head); left > 0; {
			n, err := r.Read(buf[:min(left, int64(len(buf)))])
			if err != nil {
				return
			}
			left -= int64(n)
			got.Add(int64(n))
		}
		_, _ = io.WriteString(c, hello)
	}))
	size := largeBody(t)
	p := e.dial().send(fmt.Sprintf("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", size))
	p.send("x")
	testkit.Eventually(t, "the first byte at the backend", func() bool { return got.Load() == 1 })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := io.Copy(p, io.LimitReader(zeros{}, size-1)); err != nil {
		t.Fatal(err)
	}
	if head := p.readHeaders(); status(head) != "200" || got.Load() != size {
		t.Fatalf("%q after %d bytes", head, got.Load())
	}
	runtime.ReadMemStats(&after)
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 4<<20 && !testkit.Simulated(t) {
		t.Errorf("%d bytes allocated for %d", grown, size)
	}
}

// TestClientGoneDuringUpload: if the client leaves in the middle of its body, the backend
// connection is closed and the record says so.
func TestClientGoneDuringUpload(t *testing.T) { onEveryEngine(t, testClientGoneDuringUpload) }

func testClientGoneDuringUpload(t *testing.T, eng engine) {
	ended := make(chan error, 1)
	e := eng.start(t, nil, startBackend(t, func(_ net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		_, err := io.Copy(io.Discard, r)
		ended <- err
	}))
	p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc")
	testkit.Eventually(t, "the request", func() bool { return e.set.Servers()[0].Requests.Load() == 1 })
	_ = p.Close()
	<-ended
	if r := <-e.records; r.End != exchange.EndClientGone {
		t.Errorf("recorded as %q", r.End)
	}
}
