package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// ParseFile handles a byte order mark, CRLF, comments, quotes and leading dashes, and reports the
// invalid line 7 without giving up. Each expected Setting is a key, a value and a line number.
func TestParseFile(t *testing.T) {
	text := "\ufeff# comment\r\n\n role = proxy\r\nbackend=a:1 weight=2 # comment\n--name = n1\nprefix = \" # kept \" # comment\nkey#=1\nempty =\ntag = a#b\n"
	settings, problems := ParseFile("f", text)
	want := []Setting{
		{"role", "proxy", 3},
		{"backend", "a:1 weight=2", 4},
		{"name", "n1", 5},
		{"prefix", " # kept ", 6},
		{"empty", "", 8},
		{"tag", "a#b", 9},
	}
	if len(settings) != len(want) {
		t.Fatalf("got %v, want %v", settings, want)
	}
	for i := range want {
		if settings[i] != want[i] {
			t.Errorf("setting %d: got %+v, want %+v", i, settings[i], want[i])
		}
	}
	if len(problems) != 1 || problems[0].Where != "f:7" {
		t.Errorf("got problems %v, want one in line 7", problems)
	}
}

func TestParseFileRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"role proxy":                      "is not a setting",
		"= x":                             "is not a setting",
		"[section]":                       "is a section",
		"Rolle proxy = x":                 "is not a setting",
		`name = "a`:                       "has no closing quote",
		`name = "a" b`:                    "has text after the closing quote",
		"name = \xff":                     "is not UTF-8",
		"name = a\x00b":                   "control character",
		strings.Repeat("#", 1<<20) + "\n": "is larger than",
	} {
		settings, problems := ParseFile("f", text)
		if len(settings) != 0 || len(problems) != 1 || !strings.Contains(problems[0].Rule, want) {
			t.Errorf("%.20q: got %v %v, want %q", text, settings, problems, want)
		}
	}
}

// Whatever the text, each setting is well formed, and reads back the same after it has been written
// with quoteForFile.
func FuzzParseFile(f *testing.F) {
	f.Add("role = proxy\nbackend = a:1 # x\nprefix = \" # \"\n")
	f.Add("\ufeff\r\n=\n\"\nname = \"")
	f.Fuzz(func(t *testing.T, text string) {
		settings, problems := ParseFile("f", text)
		if lines := strings.Count(text, "\n") + strings.Count(text, "\r") + 1; len(settings)+len(problems) > lines {
			t.Fatalf("%d settings and %d problems in %d lines", len(settings), len(problems), lines)
		}
		for _, s := range settings {
			if !isKey(s.Key) || s.Line < 1 || !utf8.ValidString(s.Value) || strings.ContainsAny(s.Value, "\n\x00") {
				t.Errorf("setting %+v", s)
			}
			if strings.Contains(s.Value, `"`) {
				continue // quoteForFile cannot represent every value
			}
			again, problems := ParseFile("f", s.Key+" = "+quoteForFile(s.Value)+" # comment")
			if len(problems) > 0 || len(again) != 1 || again[0].Key != s.Key || again[0].Value != s.Value {
				t.Errorf("%+v written and read again: %+v %v", s, again, problems)
			}
		}
	})
}

func TestReadFileReadsNoMoreThanAllowed(t *testing.T) {
	if _, err := ReadFile("/dev/zero"); !errors.Is(err, errFileTooLarge) {
		t.Errorf("an endless file: %v", err)
	}
	name := filepath.Join(t.TempDir(), "pingd.conf")
	for size, want := range map[int]error{0: nil, MaxFileSize: nil, MaxFileSize + 1: errFileTooLarge} {
		if err := os.WriteFile(name, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if text, err := ReadFile(name); !errors.Is(err, want) || (err == nil && len(text) != size) {
			t.Errorf("%d bytes: %d, %v", size, len(text), err)
		}
	}
}

// Lines may end in a lone carriage return, as on classic Mac OS.
func TestFileWithCarriageReturnsOnly(t *testing.T) {
	settings, problems := ParseFile("f", "# comment\rrole = proxy\rname = n1\r")
	if len(problems) > 0 || len(settings) != 2 || settings[1] != (Setting{Key: "name", Value: "n1", Line: 3}) {
		t.Errorf("%v, %v", settings, problems)
	}
}

// The notations of other programs' configuration files are accepted.
func TestFileInOtherNotations(t *testing.T) {
	text := `; comment
Role = store
PINGD_PROXY_ADDR=:80
export PINGD_NAME='n1'
bind: 127.0.0.1
backend: 127.0.0.1:9001 weight=3
join = ["h1", 'h2' ]
admin-host = ["h 1"]
raft-addr = [::1]:7
`
	want := []Setting{
		{"role", "store", 2},
		{"proxy-addr", ":80", 3},
		{"name", "n1", 4},
		{"bind", "127.0.0.1", 5},
		{"backend", "127.0.0.1:9001 weight=3", 6},
		{"join", "h1,h2", 7},
		{"admin-host", "h 1", 8},
		{"raft-addr", "[::1]:7", 9},
	}
	if got, problems := ParseFile("f", text); !slices.Equal(got, want) || len(problems) > 0 {
		t.Errorf("got  %v\nwant %v\n%v", got, want, problems)
	}
}
