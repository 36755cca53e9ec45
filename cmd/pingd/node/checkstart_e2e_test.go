//go:build e2e

package node

import (
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
)

// When root runs --check, it finds the files that another user cannot read, although root can read
// them all.
func TestFilesThatTheServiceCannotRead(t *testing.T) {
	testkit.NeedRoot(t) // to become another user
	account, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("/tmp", "pingd-files") // other users cannot enter t.TempDir, and often not TMPDIR
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	readable, unreadable := filepath.Join(dir, "node.crt"), filepath.Join(dir, "node key")
	for file, mode := range map[string]os.FileMode{readable: 0o644, unreadable: 0o600} {
		if err := os.WriteFile(file, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	missing := filepath.Join(dir, "missing")
	if got := unreadableFor(account, []string{readable, unreadable, missing}); !slices.Equal(got, []string{unreadable, missing}) {
		t.Errorf("files that the user nobody cannot read: %q", got)
	}
}

// The check reports the ports that a start could not bind, and does not report free ports.
func TestCheckPorts(t *testing.T) {
	ln := testkit.Listen(t)
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	for _, tt := range []struct{ bind, want string }{
		{"127.0.0.1", "--admin-addr=127.0.0.1:" + port + ": address already in use"},
		{"192.0.2.1", "--admin-addr=192.0.2.1:" + port + ": cannot assign requested address"},
		{"127.0.0.2", ""},
	} {
		o := config.Options{General: config.General{Role: []string{config.Monitor}, Bind: tt.bind, AdminAddr: ":" + port}}
		var all []string
		for _, err := range checkPorts(o, TryBind) {
			all = append(all, err.Error())
		}
		if got := strings.Join(all, "\n"); (tt.want == "" && got != "") || !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.bind, got, tt.want)
		}
	}
}
