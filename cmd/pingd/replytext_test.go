package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
)

// commandsForCLI are read by redis-cli and by pingd redis-cli.
const commandsForCLI = `set x 1
"set" "a b" "c\n\xff"
get "a b"
rpush l 1 2 3 "4 5"
lrange l 0 -1
lrange none 0 -1
eval "return {1,{2,3},{},'x'}" 0
nosuch
hset h a 1 b 2
hgetall h
get none
multi
incr x
exec
info nosuch
`

// The output is that of redis-cli, in a terminal and for other programs.
func TestRedisCLI(t *testing.T) {
	server, err := exec.LookPath("redis-server")
	if err != nil {
		if os.Getenv("PINGD_TEST_ALL") == "1" {
			t.Fatal("install the Debian package redis-server")
		}
		t.Skip("install the Debian package redis-server")
	}
	port := strconv.Itoa(testkit.Ports(t, 1))
	redis := exec.CommandContext(t.Context(), server, "--port", port, "--save", "", "--dir", t.TempDir())
	if err := redis.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = redis.Process.Kill(); _ = redis.Wait() })
	for _, flags := range [][]string{nil, {"--no-raw"}, {"-3", "--no-raw"}} {
		args := append([]string{"-p", port}, flags...)
		var want []byte
		for began := time.Now(); exec.CommandContext(t.Context(), "redis-cli", "-p", port, "flushall").Run() != nil; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > 20*time.Second {
				t.Fatal("redis-server does not answer")
			}
		}
		theirs := exec.CommandContext(t.Context(), "redis-cli", args...)
		theirs.Stdin = strings.NewReader(commandsForCLI)
		if want, err = theirs.CombinedOutput(); err != nil {
			t.Fatal(err)
		}
		_ = exec.CommandContext(t.Context(), "redis-cli", "-p", port, "flushall").Run()
		var out strings.Builder
		e := newEnv(config.Options{Program: args}, strings.NewReader(commandsForCLI), &out, &out)
		if err := (&redisCLICmd{}).Run(t.Context(), e); err != nil {
			t.Error(err)
		}
		if out.String() != string(want) {
			t.Errorf("%v: got\n%s\nwant\n%s", args, &out, want)
		}
	}
}

// Ctrl-C ends a command that waits, such as SUBSCRIBE or BLPOP.
func TestRedisCLIIsInterrupted(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	go func() { // a server that never answers
		if conn, err := ln.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 100))
			interrupt()
			<-t.Context().Done()
			_ = conn.Close()
		}
	}()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	ended := make(chan error, 1)
	go func() {
		e := newEnv(config.Options{Program: []string{"-p", port, "BLPOP", "k", "0"}}, strings.NewReader(""), io.Discard, io.Discard)
		ended <- (&redisCLICmd{}).Run(ctx, e)
	}()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(5 * time.Second):
		t.Fatal("it still waits")
	}
}

func FuzzReadReply(f *testing.F) {
	f.Add([]byte("*2\r\n$1\r\na\r\n%1\r\n+a\r\n:1\r\n"))
	f.Add([]byte("|1\r\n+a\r\n+b\r\n=5\r\ntxt:x\r\n"))
	f.Add([]byte("*-1\r\n"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		v, err := readReply(bufio.NewReader(bytes.NewReader(b)), 0)
		if err == nil {
			_, _ = v.plain(nil), v.typed(nil, "")
		}
	})
}
