//go:build e2e

package drills

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// addressWatcher closes the connections to the virtual address that died because the address moved.
//
// No server can save a connection that terminated at the lost holder. A real client learns of the
// loss when the new holder resets its next retransmission or keepalive probe, so the delay depends
// on the client's timers and not on pingd. A short timeout in the client would hide a proxy that
// hangs. The clients of the drills therefore have no such timeout. They abandon a connection only
// when their machine's ARP table shows that the address has moved to another machine.
type addressWatcher struct {
	mu          sync.Mutex
	arpTable    *os.File            // of the client machine
	mac         string              // the last hardware address that the table had for the virtual address
	connections map[net.Conn]string // the hardware address that each connection was opened to
}

func watchAddress(t *testing.T, client *procs.Machine) *addressWatcher {
	t.Helper()
	w := &addressWatcher{connections: map[net.Conn]string{}}
	must(t, client.InNetwork(func() (err error) {
		w.arpTable, err = os.Open("/proc/thread-self/net/arp")
		return err
	}))
	var watching sync.WaitGroup
	watching.Go(func() {
		for testkit.Sleep(t.Context(), 20*time.Millisecond) {
			w.closeDeadConnections()
		}
	})
	t.Cleanup(func() {
		watching.Wait()
		w.arpTable.Close()
	})
	return w
}

// currentMAC returns the hardware address to which the client machine sends packets for the virtual address.
func (w *addressWatcher) currentMAC() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	table, _ := io.ReadAll(io.NewSectionReader(w.arpTable, 0, 1<<16)) // after an error the last address stays valid
	for line := range strings.Lines(string(table)) {
		const ip, flags, mac, complete = 0, 2, 3, "0x2" // three columns, and the flag of a resolved entry
		if fields := strings.Fields(line); len(fields) > mac && fields[ip] == virtualIP && fields[flags] == complete {
			w.mac = fields[mac]
		}
	}
	return w.mac
}

// track registers a new connection to the virtual address.
func (w *addressWatcher) track(conn net.Conn) {
	mac := w.currentMAC()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connections[conn] = mac
}

func (w *addressWatcher) closeDeadConnections() {
	w.currentMAC() // updates w.mac
	w.mu.Lock()
	defer w.mu.Unlock()
	for conn, mac := range w.connections {
		if mac != w.mac {
			conn.Close()
			delete(w.connections, conn)
		}
	}
}

// redialAfter is how long a client waits for the reply to a SYN before it opens another connection,
// as browsers do. The kernel would wait for a second.
const redialAfter = 250 * time.Millisecond

// dial opens a connection from the client machine.
func (s *site) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, redialAfter)
		conn, err := s.client.Dial(attempt, network, address)
		cancel()
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && ctx.Err() == nil {
			continue
		}
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(address, virtualIP+":") {
			s.address.track(conn)
		}
		// Only a keepalive probe reveals that a machine has rebooted and has taken the address
		// again. An error here means that the connection is already closed, which its first use
		// reports.
		_ = conn.(*net.TCPConn).SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100})
		return conn, nil
	}
}
