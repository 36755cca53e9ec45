//go:build amd64 || arm64

package eventloop

import (
	"errors"
	"net"
	"testing"
)

// TestOnlyTCP checks that New rejects a listener that is not a TCP listener.
func TestOnlyTCP(t *testing.T) {
	if _, err := New(Config{Loops: 1}, Port{Listener: pipeListener{}}); !errors.Is(err, errNotTCP) {
		t.Error(err)
	}
}

// pipeListener is a listener of some type other than *net.TCPListener.
type pipeListener struct{ net.Listener }
