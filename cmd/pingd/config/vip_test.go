package config

import (
	"strings"
	"testing"
)

// A virtual address (--vip) that the proxy would not serve is refused, as is an invalid one. The
// proxy serves it only on a wildcard listener or with --proxy-tcp. The table maps arguments to the
// expected hint, or to "" if they are valid.
func TestVirtualAddressNeedsListener(t *testing.T) {
	for args, want := range map[string]string{
		"--vip=10.0.0.100/24": "--proxy-addr=0.0.0.0:8080",
		"--vip=10.0.0.100/24 --bind=10.0.0.1 --proxy-addr=:80":     "--proxy-addr=0.0.0.0:80",
		"--vip=10.0.0.100/24 --bind=10.0.0.1 --proxy-addr=[::]:80": "",
		"--vip=10.0.0.100/24 --bind=0.0.0.0":                       "",
		"--vip=10.0.0.100/24 --proxy-tcp=:5432=10.0.0.7:5432":      "",
		"--vip=10.0.0 --bind=0.0.0.0":                              "--vip=10.0.0.100/24",
		"--vip=10.0.0.9/24,10.0.0.9/32 --bind=0.0.0.0":             "--vip=10.0.0.100/24",
		"--vip-notify=true":                                        "--vip=10.0.0.100/24",
	} {
		var hints []string
		for _, p := range Load(append([]string{"--name=n1", "--insecure"}, strings.Fields(args)...), Sources{}, nil).Problems {
			hints = append(hints, p.Hint)
		}
		if got := strings.Join(hints, " "); got != want {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}
}
