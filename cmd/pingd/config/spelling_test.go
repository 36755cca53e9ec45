package config

import (
	"slices"
	"strings"
	"testing"
)

// Values are accepted in the spellings that people commonly type.
func TestSpellings(t *testing.T) {
	l := Load([]string{"--name=n1", "--role=STORE Proxy", "--log-level=DEBUG", "--join=redis://h1:7/ h2", "--shutdown-timeout=10s", "--data=~/x"}, Sources{}, nil)
	o := l.Options
	if len(l.Problems) > 0 || !slices.Equal(o.Role, []string{"store", "proxy"}) || o.LogLevel != "debug" || !slices.Equal(o.JoinAddrs(), []string{"h1:7", "h2:6379"}) {
		t.Errorf("%v: %v, %s, %v", l.Problems, o.Role, o.LogLevel, o.JoinAddrs())
	}
	if len(l.Warnings) != 1 || !strings.HasSuffix(l.Warnings[0], "write --data=$HOME/x") {
		t.Errorf("%q", l.Warnings)
	}
}

// A flag or notation that users know from other programs is refused with a hint that shows pingd's
// equivalent.
func TestFlagsOfOtherPrograms(t *testing.T) {
	for arg, want := range map[string]string{
		"--no-insecure":     "--insecure=false",
		"--proxy-port=8080": "--proxy-addr=:8080",
		"--port=80":         "--redis-addr=:80 for Redis clients, --proxy-addr=:80 for HTTP clients",
		"--requirepass=x":   "--secret-file=FILE, with the secret in that file, or the variable PINGD_SECRET",
		"--join=::1:6379":   "--join=[::1]:6379",
	} {
		problems := Load([]string{"--name=n1", arg}, Sources{}, nil).Problems
		if len(problems) != 1 || problems[0].Hint != want {
			t.Errorf("%s: %v, want the hint %s", arg, problems, want)
		}
	}
}
