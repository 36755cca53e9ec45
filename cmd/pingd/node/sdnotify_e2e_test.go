//go:build e2e

package node

import (
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// serviceManager plays systemd: it reads the sd_notify(3) messages that the process sends to
// NOTIFY_SOCKET.
type serviceManager struct {
	t    *testing.T
	conn *net.UnixConn
}

func newServiceManager(t *testing.T) *serviceManager {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	return &serviceManager{t, conn}
}

// next returns the lines of the next message.
func (m *serviceManager) next() []string {
	m.t.Helper()
	b := make([]byte, 4096)
	_ = m.conn.SetReadDeadline(time.Now().Add(testkit.Patience))
	n, err := m.conn.Read(b)
	if err != nil {
		m.t.Fatalf("no message: %v", err)
	}
	return strings.Split(string(b[:n]), "\n")
}

func TestNotifyStopping(t *testing.T) {
	m := newServiceManager(t)
	notifyStopping()
	if got := m.next(); got[0] != "STOPPING=1" {
		t.Errorf("%q", got)
	}
}

// A service manager that is gone must not fail the process.
func TestServiceManagerIsGone(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "gone"))
	r := &unreadyReasons{}
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: r.get})
	notifyStopping()
}

// A process whose roles are all ready (an empty unreadyReasons) sends READY=1 over a real socket.
func TestNotifyOverSocket(t *testing.T) {
	m := newServiceManager(t)
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: (&unreadyReasons{}).get})
	for _, want := range [][]string{{"STATUS=starting"}, {"READY=1", "STATUS=serving"}} {
		if got := m.next(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
