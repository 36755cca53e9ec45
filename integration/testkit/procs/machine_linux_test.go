//go:build e2e

package procs

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

func mustRun(t *testing.T, m *Machine, script string) string {
	t.Helper()
	output, err := m.Run(testkit.Context(t), script)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(output)
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Each machine has its own files, host name and /run, and none of its changes reach the host.
func TestMachinesHaveTheirOwnFiles(t *testing.T) {
	lan := NewLAN(t)
	h1, h2 := lan.AddMachine("h1"), lan.AddMachine("h2")
	mustRun(t, h1, "echo one >/etc/machine-test")
	h2.WriteFile("/etc/machine-test", "two", 0o644)
	h2.Install("/bin/cat", "show")
	if got := h1.ReadFile("/etc/machine-test"); got != "one\n" {
		t.Errorf("h1 has %q", got)
	}
	got := strings.Fields(mustRun(t, h2, "uname -n; getent hosts h1; ls /run; show /etc/machine-test"))
	if want := "h2 10.0.0.1 h1 netns two"; strings.Join(got, " ") != want {
		t.Errorf("h2 prints %q, want %q", got, want)
	}
	if _, err := os.Stat("/etc/machine-test"); err == nil {
		t.Error("the file of a machine exists on the host")
	}
}

// A machine that loses power sends nothing to its peers. After the boot it resets their
// connections, and has lost its unsynced files and added addresses.
func TestPowerLossIsSilentAndForgetsState(t *testing.T) {
	lan, ctx := NewLAN(t), testkit.Context(t)
	h1, h2 := lan.AddMachine("h1"), lan.AddMachine("h2")
	h1.AttachDisk(16 /* MiB */)
	mustRun(t, h1, "cd /var/lib/pingd; echo kept >synced; sync -f .; echo lost >unsynced; ip address add 10.0.0.100/32 dev eth0")
	server, err := h1.Start(ctx, "server", `perl -MIO::Socket::INET -e '$l = IO::Socket::INET->new(LocalPort => 80, Listen => 1); sleep'`)
	mustSucceed(t, err)
	var conn net.Conn
	mustSucceed(t, server.WaitReady(ctx, func(ctx context.Context) (err error) {
		conn, err = h2.Dial(ctx, "tcp", "h1:80")
		return err
	}))
	defer conn.Close()

	mustSucceed(t, h1.PowerOff())
	<-server.Done()
	mustSucceed(t, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read from a machine without power: %v, want silence", err)
	}

	mustSucceed(t, h1.PowerOn(), conn.SetDeadline(time.Now().Add(testkit.Patience)))
	_, err = conn.Write([]byte("x"))
	mustSucceed(t, err)
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read after the boot: %v, want a reset", err)
	}
	got := mustRun(t, h1, "cat /var/lib/pingd/*; ip -o address")
	if !strings.Contains(got, "kept") || strings.Contains(got, "lost") || strings.Contains(got, "10.0.0.100") {
		t.Errorf("files and addresses after the boot:\n%s", got)
	}
}

// DropFrames(sent, received) drops the given percentages in each direction independently.
func TestDropFramesInOneDirection(t *testing.T) {
	lan := NewLAN(t)
	h1, h2 := lan.AddMachine("h1"), lan.AddMachine("h2")
	// With static ARP entries, a datagram needs no frame in the other direction.
	mustRun(t, h1, "ip neighbour add "+h2.IP+" lladdr "+h2.MAC+" dev eth0")
	mustRun(t, h2, "ip neighbour add "+h1.IP+" lladdr "+h1.MAC+" dev eth0")
	sockets := map[*Machine]net.PacketConn{}
	for _, m := range lan.Machines {
		mustSucceed(t, m.InNetwork(func() (err error) {
			sockets[m], err = net.ListenPacket("udp4", ":9")
			return err
		}))
		defer sockets[m].Close()
	}
	// arrives sends a text and reports whether the next datagram at the receiver has it.
	arrives := func(text string, from, to *Machine) bool {
		_, err := sockets[from].WriteTo([]byte(text), &net.UDPAddr{IP: net.ParseIP(to.IP), Port: 9})
		mustSucceed(t, err, sockets[to].SetReadDeadline(time.Now().Add(50*time.Millisecond)))
		received := make([]byte, 16)
		n, _, _ := sockets[to].ReadFrom(received)
		return string(received[:n]) == text
	}
	mustSucceed(t, h1.DropFrames(100, 0))
	testkit.Eventually(t, "a datagram to h1", func() bool { return arrives("first", h2, h1) })
	if arrives("first", h1, h2) {
		t.Error("a frame from h1 was not dropped")
	}
	mustSucceed(t, h1.DropFrames(0, 100))
	testkit.Eventually(t, "a datagram from h1", func() bool { return arrives("second", h1, h2) })
	if arrives("second", h2, h1) {
		t.Error("a frame to h1 was not dropped")
	}
}

// StopProcesses stops even a descendant that has left its process group, and no process of another
// machine. In /proc, the state T means stopped and S sleeping.
func TestStopProcessesReachesDescendantsOfOneMachine(t *testing.T) {
	lan, ctx := NewLAN(t), testkit.Context(t)
	h1, h2 := lan.AddMachine("h1"), lan.AddMachine("h2")
	children := map[*Machine]int{}
	for _, m := range lan.Machines {
		parent, err := m.Start(ctx, "parent", `sh -c 'setsid sleep 1000 & echo $!; wait'`)
		mustSucceed(t, err)
		mustSucceed(t, parent.WaitReady(ctx, func(context.Context) (err error) {
			children[m], err = strconv.Atoi(parent.Tail(1))
			return err
		}))
	}
	mustSucceed(t, h1.StopProcesses())
	awaitState(ctx, t, children[h1], "T")
	awaitState(ctx, t, children[h2], "S")
	mustSucceed(t, h1.ContinueProcesses())
	awaitState(ctx, t, children[h1], "S")
}
