package server

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"strings"
	"testing"

	"pingd/kv/acl"
	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// callHandler calls fn with the words of a command and returns its reply. proto is the RESP
// version, 2 or 3.
func callHandler(proto uint8, text string, fn func(*resp.Writer, [][]byte)) string {
	w := &resp.Writer{Proto: proto}
	fn(w, splitWords(text))
	return string(w.Out)
}

// noArgs adapts a handler that takes no arguments to callHandler.
func noArgs(fn func(*resp.Writer)) func(*resp.Writer, [][]byte) {
	return func(w *resp.Writer, _ [][]byte) { fn(w) }
}

// TestAdminReplies checks exact replies. The RESP3 reply is listed only where it differs.
func TestAdminReplies(t *testing.T) {
	const bad = "-ERR unknown subcommand or wrong number of arguments for '"
	for _, test := range []struct {
		text         string
		fn           func(*resp.Writer, [][]byte)
		resp2, resp3 string
	}{
		{"ACL CAT nope", acl.Cat, "-ERR Unknown category 'nope'\r\n", ""},
		{"ACL CAT hash x", acl.Cat, bad + "CAT'. Try ACL HELP.\r\n", ""},
		{"ACL GENPASS x", acl.GenPass, "-" + resp.MsgNotInteger + "\r\n", ""},
		{"ACL GENPASS 99999999999999999999", acl.GenPass, "-" + resp.MsgNotInteger + "\r\n", ""},
		{"ACL GENPASS 5 5", acl.GenPass, bad + "GENPASS'. Try ACL HELP.\r\n", ""},

		{"SCRIPT debug yes", refuseScriptDebug, "-ERR SCRIPT DEBUG is not supported: scripts cannot be debugged on a replicated store\r\n", ""},

		{"MODULE LOAD x", noArgs(refuseModule), "-ERR MODULE is not supported: pingd does not load modules\r\n", ""},
		{"MEMORY PURGE", noArgs(memoryPurge), "+OK\r\n", ""},
		{"MEMORY MALLOC-STATS", noArgs(memoryMallocStats), bulk("Stats not supported for the current allocator"), ""},
	} {
		for proto, want := range map[uint8]string{2: test.resp2, 3: test.resp3} {
			if want == "" {
				want = test.resp2
			}
			got := callHandler(proto, test.text, test.fn)
			if got != want {
				t.Errorf("RESP%d %s: %q, want %q", proto, test.text, got, want)
			}
		}
	}
}

// ACL CAT lists Redis's 21 categories, and gives a well-formed list of commands for each. resp.Skip
// returns the length of the first complete reply.
func TestACLCat(t *testing.T) {
	if got := callHandler(2, "ACL CAT", acl.Cat); !strings.HasPrefix(got, "*21\r\n") {
		t.Errorf("categories: %q", got)
	}
	all := 0
	for _, c := range spec.Categories {
		got := callHandler(2, "ACL CAT "+strings.ToUpper(c), acl.Cat)
		n, err := strconv.Atoi(strings.TrimPrefix(strings.SplitN(got, "\r\n", 2)[0], "*"))
		if err != nil || resp.Skip([]byte(got)) != len(got) {
			t.Errorf("%s: %q", c, got)
		}
		all += n
	}
	if hashes := callHandler(2, "ACL CAT hash", acl.Cat); !strings.Contains(hashes, "\r\nhget\r\n") || strings.Contains(hashes, "\r\nget\r\n") || all < spec.Len() {
		t.Errorf("%d names in all categories, of hash %q", all, hashes)
	}
}

// ACL GENPASS returns a new password with one hexadecimal digit for every four bits, and refuses
// sizes outside 1 to 4096 bits.
func TestACLGenPass(t *testing.T) {
	seen := map[string]bool{}
	for bits, digits := range map[string]int{"": 64, "1": 1, "4": 1, "5": 2, "8": 2, "255": 64, "256": 64, "4096": 1024} {
		got := callHandler(2, "ACL GENPASS "+bits, acl.GenPass)
		_, text, _ := strings.Cut(strings.TrimSuffix(got, "\r\n"), "\r\n")
		if padded := text + "0"; len(text) != digits || len(got) != resp.Skip([]byte(got)) {
			t.Errorf("%s bits: %q", bits, got)
		} else if _, err := hex.DecodeString(padded[:len(padded)/2*2]); err != nil {
			t.Errorf("%s bits: %q: %v", bits, text, err)
		}
		if digits == 64 && seen[text] {
			t.Errorf("%s was generated twice", text)
		}
		seen[text] = true
	}
	for _, bits := range []string{"0", "-1", "4097", "9223372036854775807"} {
		if got := callHandler(2, "ACL GENPASS "+bits, acl.GenPass); !strings.HasPrefix(got, "-ERR ACL GENPASS argument must be") {
			t.Errorf("%s bits: %q", bits, got)
		}
	}
}

// All fields are present and none is negative, even without any keys.
func TestMemoryStats(t *testing.T) {
	for name, data := range map[string]engine.Stats{"empty": {}, "full": {Bytes: 1 << 50}} {
		for proto := uint8(2); proto <= 3; proto++ {
			got := callHandler(proto, "MEMORY STATS", func(w *resp.Writer, _ [][]byte) { memoryStats(w, data) })
			if resp.Skip([]byte(got)) != len(got) || strings.Contains(got, ":-") || strings.Contains(strings.ToLower(got), "nan") {
				t.Errorf("%s, RESP%d: %q", name, proto, got)
			}
			for _, figure := range []string{"keys.count", "dataset.bytes", "overhead.total", "dataset.percentage"} {
				if !strings.Contains(got, figure) {
					t.Errorf("%s, RESP%d: no %s in %q", name, proto, figure, got)
				}
			}
		}
	}
}

// HELP replies with an array of simple strings that begins as in Redis.
func TestHelpReplies(t *testing.T) {
	for command, fn := range map[string]func(*resp.Writer){
		"ACL": acl.Help, "CLIENT": clientHelp, "FUNCTION": functionHelp, "SCRIPT": scriptHelp, "MEMORY": memoryHelp, "MODULE": moduleHelp,
	} {
		got := callHandler(2, "HELP", noArgs(fn))
		lines := strings.Split(strings.TrimSuffix(got, "\r\n"), "\r\n")
		if lines[0] != "*"+strconv.Itoa(len(lines)-1) || lines[1] != "+"+command+" <subcommand> [<arg> [value] [opt] ...]. Subcommands are:" {
			t.Errorf("%s: %q", command, got)
		}
		for _, l := range lines[1:] {
			if !strings.HasPrefix(l, "+") || strings.TrimSpace(l[1:]) == "" || strings.Contains(l, "\t") {
				t.Errorf("%s: line %q", command, l)
			}
		}
	}
}

// An error that quotes an argument is a single reply of limited length, even if the argument is
// very long or contains line breaks.
func TestQuotedArguments(t *testing.T) {
	withLineBreaks := []byte("x'\r\n+OK\r\n$-1\r\n\x00\xff")
	long := bytes.Repeat([]byte("é"), 1<<16)
	for name, fn := range map[string]func(*resp.Writer, [][]byte){
		"SCRIPT DEBUG": refuseScriptDebug,
	} {
		for _, word := range [][]byte{withLineBreaks, long, nil} {
			for n := 4; n <= 6; n++ {
				args := [][]byte{[]byte("CONTAINER")}
				for len(args) < n {
					args = append(args, word)
				}
				failed := 0
				w := &resp.Writer{Proto: 2, Failed: func(string) { failed++ }}
				fn(w, args)
				if len(w.Out) == 0 || resp.Skip(w.Out) != len(w.Out) || len(w.Out) > 2048 {
					t.Errorf("%s, %d words %.20q: %d bytes: %.200q", name, n, word, len(w.Out), w.Out)
				}
				if (w.Out[0] == '-') != (failed == 1) {
					t.Errorf("%s: %.100q, and %d error replies were reported", name, w.Out, failed)
				}
			}
		}
	}
}
