//go:build e2e

package respclient

import (
	"errors"
	"io"
	"net"
	"testing"
)

// Ask distinguishes between replies, error replies and lost connections.
func TestAsk(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for _, response := range []string{"+PONG\r\n", "-NOAUTH who\r\n", ""} {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(conn, make([]byte, len("*1\r\n$4\r\nPING\r\n")))
			_, _ = io.WriteString(conn, response)
			conn.Close()
		}
	}()
	defer func() { ln.Close(); <-served }()
	ask := func() (Reply, error) { return Ask(t.Context(), ln.Addr().String(), "PING") }
	if r, err := ask(); err != nil || r.Text != "PONG" {
		t.Errorf("reply %+v, %v; want PONG", r, err)
	}
	var reply Error
	if _, err := ask(); !errors.As(err, &reply) {
		t.Errorf("error reply is %v, want an Error", err)
	}
	if _, err := ask(); !errors.Is(err, io.EOF) {
		t.Errorf("a closed connection gives %v, want EOF", err)
	}
}
