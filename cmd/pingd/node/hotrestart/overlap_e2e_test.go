//go:build e2e

package hotrestart

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/net/ipv4"

	"pingd/integration/testkit"
)

// While both processes read the socket, the old process drops the new process's packets. If the new
// process fails, the old process sees such packets again and can reset their connections.
func TestOldProcessDropsPacketsOfTheNewOne(t *testing.T) {
	ctx, cancel := context.WithCancel(testkit.Context(t))
	defer cancel()
	old, err := ListenPackets(ctx, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	dir, err := os.MkdirTemp("", "offer") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "socket")
	offer, err := NewOffer(map[string]net.Listener{"tcp": testkit.Listen(t)}, map[string]*Packets{"udp": old})
	if err != nil {
		t.Fatal(err)
	}
	defer offer.Close()
	if err := offer.Listen(path); err != nil {
		t.Fatal(err)
	}
	ended := make(chan bool)
	go func() { ended <- offer.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	inherited, err := Take(ctx, path)
	if err != nil {
		t.Fatal(err)
	}
	next := inherited.Packets(old.LocalAddr().String())
	defer next.Close()

	id, _ := next.GenerateConnectionID()
	packet := append(append([]byte{0x43}, id.Bytes()...), make([]byte, 100)...) // 0x43 begins a QUIC short header
	_ = old.SetReadDeadline(time.Now().Add(testkit.Patience))
	// reachesOld sends a packet of one of the new process's connections to the shared socket, and
	// reads it as the old process. A dropped packet is returned with the length 0.
	reachesOld := func() bool {
		messages := []ipv4.Message{{Buffers: [][]byte{make([]byte, 1500)}}}
		if _, err := old.WriteTo(packet, old.LocalAddr()); err != nil {
			t.Fatal(err)
		}
		if _, err := old.ReadBatch(messages, 0); err != nil {
			t.Fatal(err)
		}
		return messages[0].N > 0
	}
	if reachesOld() {
		t.Error("the old process would reset a connection of the new one")
	}
	inherited.Close() // the new process gives up
	testkit.Eventually(t, "the old process to see the packet", reachesOld)
}
