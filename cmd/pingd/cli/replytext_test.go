package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/iotest"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
	"pingd/kv/resp"
)

// Ctrl-C ends a command that waits, such as SUBSCRIBE or BLPOP.
func TestRedisCLIIsInterrupted(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		_, port, _ := net.SplitHostPort(testkit.Listen(t).Addr().String()) // a server that never replies
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		time.AfterFunc(time.Hour, interrupt)
		began := time.Now()
		e := simulatedEnv(t, config.Options{Program: []string{"-p", port, "BLPOP", "k", "0"}}, io.Discard)
		if err := (&redisCLICmd{}).Run(ctx, e); err != nil || time.Since(began) != time.Hour {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

// Both forms of redis-cli's output, raw and formatted, handle every reply that can be parsed
// without a panic.
func FuzzReadReply(f *testing.F) {
	f.Add([]byte("*2\r\n$1\r\na\r\n%1\r\n+a\r\n:1\r\n"))
	f.Add([]byte("|1\r\n+a\r\n+b\r\n=5\r\ntxt:x\r\n"))
	f.Add([]byte("*-1\r\n"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		v, err := resp.ReadReply(bufio.NewReader(bytes.NewReader(b)), maxReplyBytes)
		if err == nil {
			_, _ = appendRaw(nil, v), appendFormatted(nil, v, "")
		}
	})
}

// A script that pipes commands into redis-cli must not succeed if only part of them could be read.
func TestRedisCLIReportsAFailedReadOfItsInput(t *testing.T) {
	broken := errors.New("input/output error")
	err := new(redisSession).runInteractive(&env{in: iotest.ErrReader(broken), raw: io.Discard})
	if !errors.Is(err, broken) {
		t.Errorf("got %v, want %v", err, broken)
	}
}
