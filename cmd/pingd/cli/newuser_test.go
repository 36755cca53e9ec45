package cli

import (
	"os"
	"testing"

	"pingd/cmd/pingd/config"
)

// Typical mistakes of a new user are either accepted as they were meant, or rejected with a hint
// that can be pasted.
func TestNewUserMistakes(t *testing.T) {
	for _, tt := range []struct {
		typed []string
		hint  string // the hint of the only problem; empty if the line is valid
	}{
		{[]string{"-v"}, ""},
		{[]string{"-V"}, ""},
		{[]string{"-version"}, ""},
		{[]string{"--version"}, ""},
		{[]string{"STATUS", "--JOIN=h1"}, ""},
		{[]string{"--role=STORE", "--Log_Level=DEBUG"}, ""},
		{[]string{"--role=store proxy"}, ""},
		{[]string{"--join=h1, h2, h3"}, ""},
		{[]string{"--join=redis://localhost:6379"}, ""},
		{[]string{"--join=::1"}, ""},
		{[]string{"--join=[::1]:6379", "--bind=[::1]"}, ""},
		{[]string{"--role=proxy", "--backend=http://127.0.0.1:9001"}, ""},
		{[]string{"store"}, "pingd --role=store"},
		{[]string{"start"}, "run pingd without a command, or systemctl start pingd if it is installed as a service"},
		{[]string{"serve"}, "run pingd without a command"},
		{[]string{"server"}, "run pingd without a command; pingd servers lists the backends"},
		{[]string{"agent"}, "run pingd without a command"},
		{[]string{"stop"}, "systemctl stop pingd, or Ctrl-C in the terminal where pingd runs"},
		{[]string{"--port", "8080"}, "--redis-addr=:8080 for Redis clients, --proxy-addr=:8080 for HTTP clients"},
		{[]string{"-p", "8080"}, "--redis-addr=:8080 for Redis clients, --proxy-addr=:8080 for HTTP clients"},
		{[]string{"--proxy-port=8080"}, "--proxy-addr=:8080"},
		{[]string{"--join"}, "--join=127.0.0.1:6379"},
		{[]string{"--role=store", "--join"}, "--join=127.0.0.1:6379"},
		{[]string{"--join=h1", "h2"}, "--join=h1,h2"},
		{[]string{"--join=h1,", "h2,", "h3", "--expect=3"}, "--join=h1,h2,h3"},
		{[]string{"--join=::1:6379"}, "--join=[::1]:6379"},
		{[]string{"--bind=127.0.0.1:8080"}, "--bind=127.0.0.1"},
		{[]string{"--bind=*"}, "--bind=0.0.0.0"},
		{[]string{"--role=proxy", "--backend", "127.0.0.1:9001,127.0.0.1:9002"}, "--backend=127.0.0.1:9001 --backend=127.0.0.1:9002"},
		{[]string{"--role=proxy", "--backend=127.0.0.1:1", "127.0.0.1:2"}, "--backend=127.0.0.1:1 --backend=127.0.0.1:2"},
		{[]string{"--role=proxy", "--backend=127.0.0.1:1", "weight=3"}, "--backend='127.0.0.1:1 weight=3'"},
		{[]string{"--no-insecure"}, "--insecure=false"},
		{[]string{"--insecure", "no"}, "--insecure=no"},
		{[]string{"--redirect-https=true"}, "--redirect-https=443"},
		{[]string{"--timeout-client=45"}, "--timeout-client=45s"},
		{[]string{"--proxy-maxconn=20k"}, "--proxy-maxconn=20000"},
		{[]string{"status", "h1"}, "pingd status --join=h1"},
		{[]string{"check", "p.conf"}, "pingd --check --config=p.conf"},
		{[]string{"--check", "p.conf"}, "pingd --check --config=p.conf"},
		{[]string{"weight", "vm"}, "pingd weight app1 10   (pingd servers lists them)"},
		{[]string{"completion"}, "pingd completion bash"},
		{[]string{"--secret=hush"}, "--secret-file=FILE, with the secret in that file, or the variable PINGD_SECRET"},
	} {
		l := config.Load(tt.typed, config.Sources{ReadFile: os.ReadFile, Stat: os.Stat, HostName: func() (string, error) { return "h0", nil }}, &commands{})
		ok := len(l.Problems) == 0
		if tt.hint != "" {
			ok = len(l.Problems) == 1 && l.Problems[0].Hint == tt.hint
		}
		if !ok {
			t.Errorf("pingd %q: %v, want the hint %q", tt.typed, l.Problems, tt.hint)
		}
	}
	for _, typed := range [][]string{{"-h"}, {"help"}, {"--help", "status"}, {"help", "status"}, {"status", "help"}} {
		if l := config.Load(typed, config.Sources{}, &commands{}); l.Help == "" {
			t.Errorf("pingd %q shows no help: %v", typed, l.Problems)
		}
	}
	// A repeated --config and the unknown variable PINGD_PORT each cause only a warning. The file
	// ends its comment with a lone CR.
	twice := config.Load([]string{"--config=a", "--config=b"}, config.Sources{
		Environ:  []string{"PINGD_PORT=8080"},
		ReadFile: func(string) ([]byte, error) { return []byte("# a comment\rrole = store\rname = s1\n"), nil },
	}, &commands{})
	if len(twice.Warnings) != 2 || len(twice.Problems) != 0 || twice.Options.Name != "s1" {
		t.Errorf("two files and a port in a variable: %q, %v, %s", twice.Warnings, twice.Problems, twice.Options.Name)
	}
}
