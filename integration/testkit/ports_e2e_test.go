//go:build e2e

package testkit

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

// A reserved port refuses connections, is not handed out again, and can be listened on repeatedly.
func TestPorts(t *testing.T) {
	const n = 10
	first := Ports(t, n)
	var set PortSet
	defer set.Release()
	seen := map[int]bool{}
	for i := range 2 * n {
		port := first + i
		var err error
		if i >= n {
			port, err = set.Reserve(1)
		}
		if err != nil || seen[port] {
			t.Fatalf("port %d: want a new port, got a duplicate or the error %v", port, err)
		}
		seen[port] = true
		if _, err := reserve(port); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("reserving port %d again: got %v, want EADDRINUSE", port, err)
		}
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		for range 2 {
			if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("a connection to port %d: %v", port, err)
			}
			ln, err := net.Listen("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			c, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = c.Close(), ln.Close()
		}
		// The port cannot become the source port of a client, which binds without SO_REUSEADDR.
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}}
		if _, err := dialer.Dial("tcp", "127.0.0.1:1"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a connection from port %d: %v", port, err)
		}
	}
}
