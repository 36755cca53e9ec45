package node

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pingd/cmd/pingd/config"
)

// An error from binding a listener names the flag and gives a hint that fits the cause.
func TestListenErrors(t *testing.T) {
	l := config.Listener{Flag: "proxy-addr", Addr: "127.0.0.1:80"}
	for err, want := range map[error]string{
		syscall.EACCES:         "or --proxy-addr=:10080",
		syscall.EADDRNOTAVAIL:  "must be an address of this machine",
		errors.New("whatever"): "choose another address with --proxy-addr",
	} {
		text := listenError(l, err).Error()
		if !strings.HasPrefix(text, "--proxy-addr=127.0.0.1:80: ") || !strings.Contains(text, "\nhint: ") || !strings.Contains(text, want) {
			t.Errorf("%v: got %q", err, text)
		}
	}
}

// The error for a busy port names the process that holds it, or a command that finds that process.
func TestPortsInUse(t *testing.T) {
	busy := busyPort{config.Listener{Flag: "proxy-addr", Addr: "127.0.0.1:80"}, syscall.EADDRINUSE}
	for _, c := range []struct {
		owner portOwner
		want  string
	}{
		{portOwner{}, "hint: see which process has it: ss -ltnp 'sport = :80'   or choose another port, or any free port: --proxy-addr=:0"},
		{portOwner{pid: 7, name: "nginx"}, "hint: nginx (process 7) has it   or choose another port, or any free port: --proxy-addr=:0"},
	} {
		if got := inUseError(busy, c.owner).Error(); got != "--proxy-addr=127.0.0.1:80: address already in use\n"+c.want {
			t.Errorf("got %s", got)
		}
	}
}

// The test builds a fake /proc. In net/tcp, ports are hexadecimal (1F90 is 8080, 0050 is 80, 0051
// is 81), state 0A means listening, and 501 to 506 are the inodes by which processes refer to the
// sockets. Nothing listens on port 82.
func TestFindPortOwners(t *testing.T) {
	proc := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(proc, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	link := func(name, target string) {
		path := filepath.Join(proc, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Symlink(target, path)); err != nil {
			t.Fatal(err)
		}
	}
	write("net/tcp", `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 501 1 0000000000000000 100 0 0 10 0
   1: 0100007F:1F90 0100007F:A001 01 00000000:00000000 00:00000000 00000000     0        0 502 1 0000000000000000 100 0 0 10 0
   2: broken
   3: 0100007F:0051 00000000:0000 0A 00000000:00000000 00:00000000 00000000  `+strconv.Itoa(os.Getuid())+`   0 504 1
   4: 0200007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 505 1
   5: 00000000:0053 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 506 1
`)
	write("net/tcp6", "   0: 00000000000000000000000000000000:0050 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 503 1\n")
	write("12/comm", "pingd\n")
	link("12/fd/3", "socket:[501]")
	link("12/fd/4", "/srv/d1/stable.db")
	write("13/comm", "curl\n")
	link("13/fd/3", "socket:[502]") // a client
	write("14/comm", "nginx\n")
	link("14/fd/6", "socket:[503]")
	write("15/comm", "pingd\n") // another user's process, whose descriptors cannot be read
	write("15/cgroup", "0::/system.slice/pingd.service\n")
	write("16/comm", "caddy\n") // has port 8080 at another address, and port 83 at all IPv4 addresses
	link("16/fd/3", "socket:[505]")
	link("16/fd/4", "socket:[506]")
	// No readable descriptor has the socket of port 81 (0x51), so its owner is inferred from the
	// socket's user ID: process 15. Nothing listens on port 82.
	want := map[string]portOwner{
		"127.0.0.1:8080": {pid: 12, name: "pingd", data: "/srv/d1"},
		"127.0.0.2:8080": {pid: 16, name: "caddy"},
		"127.0.0.3:8080": {},
		"127.0.0.1:80":   {pid: 14, name: "nginx"},
		"[::1]:80":       {pid: 14, name: "nginx"},
		":81":            {pid: 15, name: "pingd", service: "pingd"},
		"0.0.0.0:81":     {pid: 15, name: "pingd", service: "pingd"},
		":82":            {},
		"127.0.0.1:83":   {pid: 16, name: "caddy"},
		"[::1]:83":       {},
	}
	addressOf := func(text string) netip.AddrPort { return busyPort{Listener: config.Listener{Addr: text}}.address() }
	var addrs []netip.AddrPort
	for text := range want {
		addrs = append(addrs, addressOf(text))
	}
	got := findPortOwners(proc, addrs)
	for text, owner := range want {
		if found := got[addressOf(text)]; found != owner {
			t.Errorf("%s: got %+v, want %+v", text, found, owner)
		}
	}
	if got := findPortOwners("/no/such/proc", addrs); len(got) != 0 {
		t.Errorf("got %+v", got)
	}
}
