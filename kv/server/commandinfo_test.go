package server

import (
	"strings"
	"testing"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

func splitWords(s string) (args [][]byte) {
	for _, w := range strings.Fields(s) {
		args = append(args, []byte(w))
	}
	return args
}

// The table maps the arguments of COMMAND to the exact reply.
func TestCommandInfo(t *testing.T) {
	for call, want := range map[string]string{
		"GETKEYS WATCH a b":                "*2\r\n$1\r\na\r\n$1\r\nb\r\n",
		"GETKEYS MSET a 1 b 2":             "*2\r\n$1\r\na\r\n$1\r\nb\r\n",
		"GETKEYS RENAME a b":               "*2\r\n$1\r\na\r\n$1\r\nb\r\n",
		"GETKEYS GET a b":                  "-ERR Invalid number of arguments specified for command\r\n",
		"GETKEYS nope a":                   "-ERR Invalid command specified\r\n",
		"GETKEYS KEYS a":                   "-ERR The command has no key arguments\r\n",
		"GETKEYSANDFLAGS SET a b":          "*1\r\n*2\r\n$1\r\na\r\n*2\r\n+OW\r\n+update\r\n",
		"GETKEYSANDFLAGS SET a b GET":      "*1\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+update\r\n",
		"LIST FILTERBY PATTERN strle*":     "*1\r\n$6\r\nstrlen\r\n",
		"LIST FILTERBY PATTERN client|l*":  "*1\r\n$11\r\nclient|list\r\n",
		"LIST FILTERBY MODULE m":           "*0\r\n",
		"LIST FILTERBY ACLCAT transaction": "*5\r\n$7\r\ndiscard\r\n$4\r\nexec\r\n$5\r\nmulti\r\n$7\r\nunwatch\r\n$5\r\nwatch\r\n",
		"LIST FILTERBY x y":                "-ERR syntax error\r\n",
		"INFO nope shutdown":               "*2\r\n$-1\r\n$-1\r\n",
		"DOCS nope":                        "*0\r\n",
		"DOCS strlen": "*2\r\n$6\r\nstrlen\r\n*6\r\n$7\r\nsummary\r\n$43\r\nGet the length of the value stored in a key\r\n" +
			"$5\r\nsince\r\n$5\r\n2.2.0\r\n$5\r\ngroup\r\n$6\r\nstring\r\n",
	} {
		w := &resp.Writer{Proto: resp.RESP2}
		args := splitWords("COMMAND " + call)
		switch strings.ToUpper(string(args[1])) {
		case "GETKEYS":
			replyGetKeys(w, args, false /* withFlags */)
		case "GETKEYSANDFLAGS":
			replyGetKeys(w, args, true /* withFlags */)
		case "LIST":
			replyCommandList(w, args)
		case "INFO":
			replyCommandInfo(w, args)
		case "DOCS":
			replyCommandDocs(w, args)
		}
		if string(w.Out) != want {
			t.Errorf("%s\ngot  %q\nwant %q", call, w.Out, want)
		}
	}
}

// The first words of an HTTP request are recognized, so that a browser cannot be made to send
// commands.
func TestLooksLikeHTTP(t *testing.T) {
	if !looksLikeHTTP([]byte("post")) || !looksLikeHTTP([]byte("Host:")) || looksLikeHTTP([]byte("get")) {
		t.Error("looksLikeHTTP must match POST and Host: only")
	}
}

// Every command of the table is run by the server or by the engine.
func TestEveryCommandRuns(t *testing.T) {
	for _, cmd := range newCommandTable() {
		if len(cmd.Subs) == 0 && cmd.run == nil && !engine.Runs(cmd.Command) {
			t.Errorf("%s is in package spec, and nothing runs it", cmd.Name)
		}
	}
}
