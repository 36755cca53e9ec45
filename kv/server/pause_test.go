package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/resp"
)

// A pause delays the commands that it covers until it expires, is lifted, or the waiter's context
// ends.
func TestPause(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var p clientPause
		const writesOnly, allCommands = false, true
		const read, write = false, true
		took := func(write bool) time.Duration {
			start := time.Now()
			p.wait(t.Context(), write)
			return time.Since(start)
		}
		if took(write) != 0 {
			t.Error("the zero value delays a write")
		}
		p.set(time.Now().Add(time.Second), writesOnly)
		if got := took(read); got != 0 {
			t.Errorf("a read waited %v", got)
		}
		p.set(time.Now().Add(time.Millisecond), writesOnly) // never shorter
		if got := took(write); got != time.Second {
			t.Errorf("a write waited %v", got)
		}
		p.set(time.Now().Add(time.Second), allCommands)
		p.set(time.Now().Add(time.Second), writesOnly) // never narrower
		if got := took(read); got != time.Second {
			t.Errorf("a read waited %v", got)
		}
		p.set(time.Now().Add(time.Hour), allCommands)
		time.AfterFunc(time.Minute, p.lift)
		if got := took(write); got != time.Minute {
			t.Errorf("a write waited %v for CLIENT UNPAUSE", got)
		}
		p.set(time.Now().Add(time.Hour), allCommands)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		p.wait(ctx, write)
		if time.Since(start) != time.Second {
			t.Errorf("waited %v with a context that ends after a second", time.Since(start))
		}
	})
}

// CLIENT PAUSE validates its arguments with Redis's error texts.
func TestPauseCommand(t *testing.T) {
	for line, want := range map[string]string{
		"CLIENT PAUSE x":         "-ERR timeout is not an integer or out of range\r\n",
		"CLIENT PAUSE -1":        "-ERR timeout is negative\r\n",
		"CLIENT PAUSE 1 foo":     "-ERR CLIENT PAUSE mode must be WRITE or ALL\r\n",
		"CLIENT PAUSE 1 WRITE x": "-ERR syntax error\r\n",
		"CLIENT PAUSE 0":         "+OK\r\n",
	} {
		var p clientPause
		var args [][]byte
		for word := range strings.FieldsSeq(line) {
			args = append(args, []byte(word))
		}
		w := &resp.Writer{Proto: resp.RESP2}
		p.cmdPause(w, args)
		if string(w.Out) != want {
			t.Errorf("%s: %q", line, w.Out)
		}
	}
}

// As in Redis, clients that a pause delays count as blocked.
func TestPausedClientsCountAsBlocked(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CLIENT PAUSE 60000 WRITE", "+OK\r\n")
		for _, command := range []string{"SET k 1", "MULTI\r\nSET k 1\r\nEXEC", "BLPOP l 1"} {
			srv.dial().send(command + "\r\n")
		}
		srv.awaitBlocked(3)
		client.exchange("MULTI\r\nGET k\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n")
		client.exchange("CLIENT UNPAUSE", "+OK\r\n")
		began := time.Now()
		srv.awaitBlocked(1) // BLPOP
		wantElapsed(t, began, 0)
		srv.awaitBlocked(0)
		client.exchange("GET k", "$1\r\n1\r\n")
	})
}
