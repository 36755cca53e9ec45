package config

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A mistyped or shortened flag leads to a suggestion, and an unrelated word to none.
func TestClosestMatch(t *testing.T) {
	names := allSettings().names()
	for name, want := range map[string]string{
		"raft-adr":       "raft-addr",
		"redis-addres":   "redis-addr",
		"chekc-rise":     "check-rise",
		"timeout-conect": "timeout-connect",
		"roles":          "role",
		"jion":           "join",
		"backends":       "backend",
		"maxconn":        "proxy-maxconn",
		"secret":         "secret-file",
		"xyzzy":          "",
		"":               "",
		"p":              "",
	} {
		if got := closestMatch(name, names); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestEditDistance(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"a", "", 1}, {"", "ab", 2}, {"ab", "ba", 1}, {"abc", "abd", 1}, {"kitten", "sitting", 3}} {
		if got := editDistance(tt.a, tt.b); got != tt.want {
			t.Errorf("%q to %q: got %d, want %d", tt.a, tt.b, got, tt.want)
		}
	}
}

// A Secret hides its passwords from fmt, slog and JSON, even as a field of Options.
func TestSecretNeverShows(t *testing.T) {
	s := NewSecret("hush")
	var log strings.Builder
	slog.New(slog.NewTextHandler(&log, nil)).Info("m", "secret", s, "options", Options{Secret: s})
	text, err := json.Marshal(map[string]any{"secret": s})
	if err != nil {
		t.Fatal(err)
	}
	all := fmt.Sprintf("%v %+v %#v %s %q", s, Options{Secret: s}, Options{Secret: s}, s, s) + log.String() + string(text)
	if strings.Contains(all, "hush") {
		t.Errorf("the secret shows in %s", all)
	}
	if strings.Join(s.Lines(), "|") != "hush" || !s.IsSet() || NewSecret("").IsSet() || NewSecret("").String() != "unset" {
		t.Error("Lines, IsSet or String is wrong")
	}
}

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 150 * time.Millisecond: "150ms", 2 * time.Second: "2s", time.Minute: "1m", 90 * time.Second: "1m30s",
		time.Hour: "1h", time.Hour + time.Second: "1h0m1s", 24 * time.Hour: "24h",
	} {
		if got := formatDuration(d); got != want {
			t.Errorf("%d: got %s, want %s", d, got, want)
		}
		if back, err := time.ParseDuration(formatDuration(d)); err != nil || back != d {
			t.Errorf("%s reads as %v %v", formatDuration(d), back, err)
		}
	}
}

func TestQuoteShell(t *testing.T) {
	for s, want := range map[string]string{"": "''", "a:1": "a:1", "a b": "'a b'", "it's": `'it'\''s'`, "\x1b[2J": `"\x1b[2J"`, "é": "'é'"} {
		if got := quoteShell(s); got != want {
			t.Errorf("%q: got %s, want %s", s, got, want)
		}
	}
}

// The help describes every setting exactly once, and has no overlong lines or trailing spaces.
func TestHelpNamesEverySettingOnce(t *testing.T) {
	m := allSettings()
	text := Load([]string{"--help"}, Sources{}, nil).Help
	for _, f := range m.settings() {
		n := strings.Count(text, "\n  --"+f.Name+"=") + strings.Count(text, "\n  --"+f.Name+" ")
		if n != 1 || f.Help == "" {
			t.Errorf("--%s: %d times in the help", f.Name, n)
		}
	}
	for line := range strings.Lines(text) {
		if len([]rune(line)) > 101 || strings.TrimRight(line, " \n") != strings.TrimSuffix(line, "\n") {
			t.Errorf("line %q", line)
		}
	}
	if strings.Contains(text, "start ") && strings.Contains(text, "\n  start") {
		t.Error("the hidden default command is in the help")
	}
}

func TestHelpOfCommands(t *testing.T) {
	for _, c := range []string{"status", "remove", "version"} {
		for _, args := range [][]string{{c, "--help"}, {c, "-h"}, {"help", c}} {
			if text := Load(args, Sources{}, &testCommands{}).Help; !strings.HasPrefix(text, "usage: pingd "+c) {
				t.Errorf("%q: got %q", args, text)
			}
		}
	}
}

// The table says whether each listen address is valid.
func TestAddresses(t *testing.T) {
	for addr, ok := range map[string]bool{
		":0": true, ":65535": true, "127.0.0.1:80": true, "[::1]:80": true, "a-b.c_d:1": true, "[fe80::1%eth0]:1": true,
		"": false, "80": false, ":": false, ":65536": false, ":-1": false, ":08": false, "::1:80": false, "a b:1": false,
		"1.2.3:80": false, "999.1.1.1:1": false, "-a:1": false, "a..b:1": false, "[zz::]:1": false,
	} {
		if rule := checkAddr(addr); (rule == "") != ok {
			t.Errorf("%q: got %q, want ok %v", addr, rule, ok)
		}
	}
}

// Passwords parsed from a file are unchanged when they are written one per line and parsed again.
func FuzzParseSecret(f *testing.F) {
	for _, text := range []string{"a\r\nb \n", "\xff\xfea\x00\n\x00b\x00", "\xef\xbb\xbfa", "\xfe\xff\x00", "\u2028a\u0085b"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := parseSecret(text)
		lines := s.Lines()
		if again := NewSecret(strings.Join(lines, "\n")).Lines(); err == nil && strings.Join(again, "\n") != strings.Join(lines, "\n") {
			t.Errorf("%q is %q, then %q", text, lines, again)
		}
	})
}
