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

// Clients that ask for many large values and read none of them must neither fill the memory
// nor delay others.
func TestUnreadRepliesAreBounded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const size, limit = 4 << 20, 5 << 20
		var log lockedBuffer
		r := start(t, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		r.replies.stallTimeout = time.Second
		p := r.dial()
		p.talk(fmt.Sprintf("CONFIG SET maxmemory-clients %d", limit), "+OK\r\n")
		p.talk(fmt.Sprintf("SETRANGE big %d x", size-1), fmt.Sprintf(":%d\r\n", size))
		keeper := r.dial() // this client does not read either, but may keep its connection
		keeper.talk("CLIENT NO-EVICT on", "+OK\r\n")
		keeper.send("GET big\r\n")
		synctest.Wait()
		silent := make([]*testClient, 4)
		for i := range silent {
			silent[i] = r.dial()
			silent[i].send(strings.Repeat("GET big\r\n", 10))
		}
		most := int64(0)
		testkit.Eventually(t, "the end of clients that do not read", func() bool {
			p.talk("PING", "+PONG\r\n")
			most = max(most, r.replies.unread.Load())
			return strings.Contains(log.String(), "client has not read its replies (4 MB)")
		})
		if most == 0 || most > limit+size+1000 {
			t.Errorf("%d bytes of unread replies, the limit is %d", most, limit)
		}
		reader := r.dial()
		reader.send("SET k v\r\nGET big\r\nGET k\r\nPING\r\n")
		reader.want("+OK\r\n" + fmt.Sprintf("$%d\r\n", size))
		if n, err := io.CopyN(io.Discard, reader.br, size); err != nil {
			t.Fatal(n, err)
		}
		reader.want("\r\n$1\r\nv\r\n+PONG\r\n")
		keeper.want(fmt.Sprintf("$%d\r\n", size))
		if n, err := io.CopyN(io.Discard, keeper.br, size); err != nil {
			t.Fatal("the client with NO-EVICT:", n, err)
		}
		for _, c := range silent {
			c.nc.Close()
		}
		testkit.Eventually(t, "no unread replies", func() bool { return r.replies.unread.Load() == 0 })
	})
}

// lockedBuffer is a log that is read while it is written.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Large replies keep their positions in a pipeline, whatever commands surround them.
func TestLargeRepliesInPipelines(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		r := start(t, nil)
		big := strings.Repeat("x", maxUnchargedReplies)
		get := bulk(big)
		p := r.dial()
		p.talk(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n%s", strings.TrimSuffix(get, "\r\n")), "+OK\r\n")
		for _, follows := range []bool{false, true} {
			r.store.isFollower.Store(follows)
			for range 2 { // the second time their size is known
				p := r.dial()
				for range 2 {
					p.talk("PING\r\nGET big\r\nPING\r\nGET n\r\nGET big\r\nNO\r\nINCR n\r\nGET n\r\nGET big\r\nPING\r\nGET n\r\nPING\r\nDEL n\r\nGET n",
						"+PONG\r\n"+get+"+PONG\r\n$-1\r\n"+get+"-ERR unknown command 'NO', with args beginning with: \r\n"+
							":1\r\n$1\r\n1\r\n"+get+"+PONG\r\n$1\r\n1\r\n+PONG\r\n:1\r\n$-1\r\n")
				}
				p.talk("CLIENT REPLY SKIP\r\nGET big\r\nPING\r\nMULTI\r\nGET big\r\nINCR n\r\nDEL n\r\nEXEC\r\nMULTI\r\nGET big\r\nEXEC",
					"+PONG\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n"+get+":1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n"+get)
				p.talk("CLIENT REPLY OFF\r\nGET big\r\nGET big\r\nCLIENT REPLY ON\r\nGET big", "+OK\r\n"+get)
			}
		}
	})
}
