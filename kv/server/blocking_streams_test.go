package server

import (
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// streamScripts are scripts for blocked stream reads, which must get the same replies from pingd as
// from Redis; TestWaitingForStreamsMatchesRecording plays them. Each line is "connection: command |
// blocked", where blocked is the number of blocked clients once the command has taken effect. ID(x)
// stands for the client ID of connection x, and "\n" separates the commands of a pipeline.
var streamScripts = map[string]string{
	"XREAD gets what is added later": `
		a: XREAD BLOCK 0 STREAMS s $ | 1
		b: XREAD BLOCK 0 COUNT 1 STREAMS s $ | 2
		c: XADD s 5-1 f v | 0
		a: XREAD BLOCK 0 STREAMS s 5-0 | 0
		a: XREAD BLOCK 0 STREAMS other s $ $ | 1
		c: XADD other 7-1 f v | 0
		a: XREAD BLOCK 5 STREAMS s $ | 0
		a: XREAD BLOCK -1 STREAMS s $ | 0`,
	"XREAD waits on when the stream goes": `
		c: XADD s 5-1 f v | 0
		a: XREAD BLOCK 0 STREAMS s $ | 1
		c: DEL s | 1
		c: SET s text | 1
		c: DEL s | 1
		c: XADD s 4-1 f old | 1
		c: XADD s 6-1 f new | 0`,
	"groups are served in order": `
		c: XGROUP CREATE s g $ MKSTREAM | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 1
		b: XREADGROUP GROUP g bob BLOCK 0 STREAMS s > | 2
		c: XADD s 5-1 f first | 1
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 2
		c: XADD s 6-1 f second | 1
		c: XADD s 7-1 f third | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s 0 | 0
		b: XREADGROUP GROUP g bob NOACK BLOCK 0 STREAMS s > | 1
		c: XADD s 8-1 f fourth | 0
		c: XPENDING s g | 0`,
	"the wait for a group ends with it": `
		c: XGROUP CREATE s g $ MKSTREAM | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 1
		b: XREADGROUP GROUP g bob BLOCK 0 STREAMS s > | 2
		c: XGROUP DESTROY s g | 0
		c: XGROUP CREATE s g $ | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 1
		c: DEL s | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 0
		c: XGROUP CREATE s g $ MKSTREAM | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 1
		c: FLUSHALL | 0`,
	"a stream that is renamed": `
		c: XGROUP CREATE s g $ MKSTREAM | 0
		a: XREADGROUP GROUP g alice BLOCK 0 STREAMS s > | 1
		c: XGROUP CREATE t g $ MKSTREAM | 1
		c: XADD t 5-1 f v | 1
		c: RENAME t s | 0`,
	"within MULTI nothing waits": `
		a: MULTI\nXREAD BLOCK 0 STREAMS s $\nEXEC | 0`,
	"CLIENT UNBLOCK": `
		a: XREAD BLOCK 0 STREAMS s $ | 1
		c: CLIENT UNBLOCK ID(a) ERROR | 0
		a: XREAD BLOCK 0 STREAMS s $ | 1
		c: CLIENT UNBLOCK ID(a) | 0`,
}

// A read with CLAIM blocks until another consumer's pending entry has been idle for long enough.
func TestWaitingForIdleEntries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		conns := &conversationClients{t: t, addr: startServer(t, nil).addr, all: map[string]*replyClient{}, ids: map[string]string{}}
		a, b := conns.get("a"), conns.get("b")
		conns.mustAsk(a, "XGROUP CREATE s g 0 MKSTREAM")
		conns.mustAsk(a, "XADD s 1 f v")
		conns.mustAsk(a, "XREADGROUP GROUP g a STREAMS s >")
		began := time.Now()
		if reply := conns.mustAsk(b, "XREADGROUP GROUP g b CLAIM 300 BLOCK 60000 STREAMS s >"); !strings.Contains(reply, "1-0") {
			t.Errorf("got %q", reply)
		}
		wantElapsed(t, began, 300*time.Millisecond)
		if reply := conns.mustAsk(a, "XPENDING s g - + 10 b"); !strings.Contains(reply, "1-0") {
			t.Errorf("pending: %q", reply)
		}
	})
}

// An entry that a consumer releases with XNACK goes to a blocked consumer at once.
func TestWaitingForReleasedEntries(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		conns := &conversationClients{t: t, addr: srv.addr, all: map[string]*replyClient{}, ids: map[string]string{}}
		a, b := conns.get("a"), conns.get("b")
		conns.mustAsk(a, "XGROUP CREATE s g 0 MKSTREAM")
		conns.mustAsk(a, "XADD s 1 f v")
		conns.mustAsk(a, "XREADGROUP GROUP g a STREAMS s >")
		got := make(chan string, 1)
		go func() {
			reply, _ := b.ask("XREADGROUP GROUP g b CLAIM 3600000 BLOCK 60000 STREAMS s >")
			got <- reply
		}()
		testkit.Eventually(t, "a client that waits", func() bool { return strings.Contains(conns.mustAsk(a, "INFO clients"), "blocked_clients:1") })
		began := time.Now()
		conns.mustAsk(a, "XNACK s g FAIL IDS 1 1")
		if reply := <-got; !strings.Contains(reply, "1-0") {
			t.Errorf("got %q", reply)
		}
		wantElapsed(t, began, 0)
	})
}
