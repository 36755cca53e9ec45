package upstream

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestParseSockets covers the descriptions of backends with a Unix socket or FastCGI. An empty
// expectation means that the description is valid.
func TestParseSockets(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{ // a part of the expected error
		"unix:/run/app.sock weight=2":                                "",
		"unix:/run/php.sock proto=fastcgi fastcgi-root=/srv":         "",
		"/run/app.sock weight=2":                                     "hint: unix:/run/app.sock weight=2",
		"/run/php/php8.2-fpm.sock":                                   "hint: unix:/run/php/php8.2-fpm.sock proto=fastcgi fastcgi-root=/srv/www",
		"unix:/run/php/php8.2-fpm.sock":                              "hint: unix:/run/php/php8.2-fpm.sock proto=fastcgi fastcgi-root=/srv/www",
		"unix:app.sock":                                              "is not the path of a Unix socket, such as unix:/run/app.sock",
		"unix:/run/app.sock check-port=80":                           "check-port is for backends with a port",
		"a:9000 proto=fastcgi":                                       "fastcgi-root=/srv/www",
		"a:9000 fastcgi-root=/srv":                                   "for a backend with proto=fastcgi",
		"https://a:9000 proto=fastcgi fastcgi-root=/srv":             "remove https://",
		"a:9000 proto=fastcgi fastcgi-root=srv":                      "is not the directory of the scripts",
		"a:9000 proto=fastcgi fastcgi-root=/srv fastcgi-param=A":     "is not NAME:VALUE",
		"a:9000 proto=fastcgi fastcgi-root=/srv fastcgi-script=a":    "is not the path of a script",
		"a:9000 proto=fastcgi fastcgi-root=/srv fastcgi-index=index": "is not the name of a script",
		"a:9000 proto=fcgi":                                          "neither h2 nor fastcgi",
	} {
		b, err := Parse("", value)
		ok := err == nil && b.NeedsGeneralEngine()
		if want != "" {
			ok = err != nil && strings.Contains(err.Error(), want)
		}
		if !ok {
			t.Errorf("%s: %v", value, err)
		}
	}
}

// An address with an unfilled placeholder is reported as such, instead of failing in a DNS lookup.
func TestPlaceholders(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{"{$HOST}:80", "${HOST}:80", "$HOST:80", "{$HOST}", "a:{$PORT}", "<host>:80", "%HOST%:80", "https://{{ host }}:80"} {
		if _, err := Parse("", addr); err == nil || !strings.Contains(err.Error(), "placeholder") {
			t.Errorf("%s: %v", addr, err)
		}
	}
	if _, err := Parse("", "[fe80::1%eth0]:80"); err != nil {
		t.Error(err)
	}
}

// The error for a socket without permission names the group that has access.
func TestSocketWithoutPermission(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "app.sock")
	if err := os.WriteFile(file, nil, 0o600); err != nil { // only its group and mode matter
		t.Fatal(err)
	}
	if err := os.Chmod(file, 0o660); err != nil {
		t.Fatal(err)
	}
	refused := &net.OpError{Op: "dial", Net: "unix", Addr: &net.UnixAddr{Name: file, Net: "unix"}, Err: os.NewSyscallError("connect", syscall.EACCES)}
	if got := connectResult(refused); !strings.HasPrefix(got, "L4CON permission denied: pingd needs the group ") {
		t.Error(got)
	}
}
