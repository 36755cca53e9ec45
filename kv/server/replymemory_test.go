package server

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests cover large replies. srv.replies.unread counts the bytes of large replies that
// clients have not read, which the setting maxmemory-clients limits.

// Clients that ask for many large values and read none of them must neither fill the memory
// nor delay others.
func TestUnreadRepliesAreBounded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const size, limit = 4 << 20, 5 << 20
		var log lockedBuffer
		srv := startServer(t, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		srv.replies.stallTimeout = time.Second
		client := srv.dial()
		client.exchange(fmt.Sprintf("CONFIG SET maxmemory-clients %d", limit), "+OK\r\n")
		client.exchange(fmt.Sprintf("SETRANGE big %d x", size-1), fmt.Sprintf(":%d\r\n", size))
		exempt := srv.dial() // this client does not read either, but may keep its connection
		exempt.exchange("CLIENT NO-EVICT on", "+OK\r\n")
		exempt.send("GET big\r\n")
		synctest.Wait()
		silent := make([]*testClient, 4)
		for i := range silent {
			silent[i] = srv.dial()
			silent[i].send(strings.Repeat("GET big\r\n", 10))
		}
		peak := int64(0)
		testkit.Eventually(t, "the end of clients that do not read", func() bool {
			client.exchange("PING", "+PONG\r\n")
			peak = max(peak, srv.replies.unread.Load())
			return strings.Contains(log.String(), "client has not read its replies (4 MB)")
		})
		if peak == 0 || peak > limit+size+1000 {
			t.Errorf("%d bytes of unread replies, the limit is %d", peak, limit)
		}
		reader := srv.dial()
		reader.send("SET k v\r\nGET big\r\nGET k\r\nPING\r\n")
		reader.want("+OK\r\n" + fmt.Sprintf("$%d\r\n", size))
		if n, err := io.CopyN(io.Discard, reader.reader, size); err != nil {
			t.Fatal(n, err)
		}
		reader.want("\r\n$1\r\nv\r\n+PONG\r\n")
		exempt.want(fmt.Sprintf("$%d\r\n", size))
		if n, err := io.CopyN(io.Discard, exempt.reader, size); err != nil {
			t.Fatal("the client with NO-EVICT:", n, err)
		}
		for _, c := range silent {
			c.nc.Close()
		}
		testkit.Eventually(t, "no unread replies", func() bool { return srv.replies.unread.Load() == 0 })
	})
}

// lockedBuffer is a log that is read while it is written.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// Large replies keep their positions in a pipeline, whatever commands surround them.
func TestLargeRepliesInPipelines(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		big := strings.Repeat("x", maxUnchargedReplies)
		bigReply := bulk(big)
		client := srv.dial()
		client.exchange(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n%s", strings.TrimSuffix(bigReply, "\r\n")), "+OK\r\n")
		for _, isFollower := range []bool{false, true} {
			srv.store.isFollower.Store(isFollower)
			for range 2 { // the second time their size is known
				client := srv.dial()
				for range 2 {
					client.exchange("PING\r\nGET big\r\nPING\r\nGET n\r\nGET big\r\nNO\r\nINCR n\r\nGET n\r\nGET big\r\nPING\r\nGET n\r\nPING\r\nDEL n\r\nGET n",
						"+PONG\r\n"+bigReply+"+PONG\r\n$-1\r\n"+bigReply+"-ERR unknown command 'NO', with args beginning with: \r\n"+
							":1\r\n$1\r\n1\r\n"+bigReply+"+PONG\r\n$1\r\n1\r\n+PONG\r\n:1\r\n$-1\r\n")
				}
				client.exchange("CLIENT REPLY SKIP\r\nGET big\r\nPING\r\nMULTI\r\nGET big\r\nINCR n\r\nDEL n\r\nEXEC\r\nMULTI\r\nGET big\r\nEXEC",
					"+PONG\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n"+bigReply+":1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n"+bigReply)
				client.exchange("CLIENT REPLY OFF\r\nGET big\r\nGET big\r\nCLIENT REPLY ON\r\nGET big", "+OK\r\n"+bigReply)
			}
		}
	})
}
