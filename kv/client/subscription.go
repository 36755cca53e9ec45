package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gomodule/redigo/redis"

	"pingd/kv/backoff"
)

// keyspace begins the channels of keyspace events; the keys of all roles are in
// database 0.
const keyspace = "__keyspace@0__:"

// flushChannels announce FLUSHDB and FLUSHALL. Redis itself publishes nothing there.
var flushChannels = []any{"__keyevent@0__:flushdb", "__keyevent@0__:flushall"}

// pingInterval is the time between two checks that a subscription still works.
const pingInterval = time.Second

// event is what a subscription reports: a change of a key, or of the subscription.
type event struct {
	connected    bool   // subscribed again: any key may have changed before
	disconnected bool   // events may be missed from now on
	flushed      bool   // all keys were removed
	key          string // this key changed ...
	name         string // ... by this event (set, del, expired ...)
}

// subscription receives keyspace events. It moves to another node when its own stops
// responding, or is cut off from the majority and so receives no more changes.
type subscription struct {
	c       *Client
	pattern bool   // topic is a prefix of keys; otherwise one key
	topic   string // key or prefix
	report  func(event)
}

// run subscribes and reports until ctx ends. It returns early only with ErrAuth
// or ErrClosed.
func (f *subscription) run(ctx context.Context) error {
	delays := backoff.Exponential{Min: backoffMin, Max: time.Second}
	for skip := 0; ; skip++ {
		nodes, err := f.c.candidates(ctx)
		if err != nil {
			return err
		}
		if skip == 0 {
			nodes = f.c.respondingFirst(ctx, nodes)
		}
		n := nodes[skip%len(nodes)]
		worked, err := f.follow(ctx, n, f.c.cfg.TryTimeout<<min(skip, 4))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		v := classify(err)
		if v == authFailed && !f.c.accepted() {
			return authError(n.addr, len(f.c.cfg.Secrets) > 0, err)
		}
		f.c.note(n, max(v, notRun), err)
		f.report(event{disconnected: true})
		if worked {
			// candidates returns the best node first again.
			skip = -1
			delays.Reset()
			continue
		}
		if pause(ctx, delays.Next()) != nil {
			return ctx.Err()
		}
	}
}

// accepted reports whether any node has accepted the secret: then a refusal is a mistake
// of one node's configuration and no reason to give up.
func (c *Client) accepted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.everWorked
}

// follow subscribes at one node and reports events until that fails. worked says that the
// node confirmed the subscription. dialTimeout bounds connecting.
func (f *subscription) follow(ctx context.Context, n *node, dialTimeout time.Duration) (worked bool, err error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	cn, err := n.pool.take(dialing, unlimited)
	if err != nil {
		return false, err
	}
	n.pool.detach()
	defer cn.close()
	stop := context.AfterFunc(ctx, func() { _ = cn.raw.Close() })
	defer stop()

	sub := redis.PubSubConn{Conn: cn.Conn}
	want, err := f.subscribe(sub)
	if err != nil {
		return false, err
	}
	for range want {
		if err, failed := sub.ReceiveWithTimeout(f.c.cfg.TryTimeout).(error); failed {
			return false, err
		}
	}
	n.worked()
	f.report(event{connected: true})
	checking, stopChecking := context.WithCancel(ctx)
	cutOff := n.nextCutOff()
	var wg sync.WaitGroup
	wg.Go(func() {
		f.keepChecking(checking, n, sub, cutOff)
		_ = cn.raw.Close() // ends receive
	})
	err = f.receive(sub)
	stopChecking()
	wg.Wait()
	select {
	case <-cutOff:
		err = errCutOff
	default:
	}
	return true, err
}

// subscribe sends the subscriptions and returns how many confirmations to expect.
func (f *subscription) subscribe(sub redis.PubSubConn) (int, error) {
	channels := slices.Clone(flushChannels)
	if !f.pattern {
		channels = append(channels, keyspace+f.topic)
	}
	if err := sub.Subscribe(channels...); err != nil || !f.pattern {
		return len(channels), err
	}
	return len(channels) + 1, sub.PSubscribe(keyspace + escapeGlob(f.topic) + "*")
}

var errCutOff = errors.New("subscription: the node is cut off from the leader")

// keepChecking sends a PING each pingInterval, and checks that the node has a leader. It returns when ctx
// ends, the connection fails, or cutOff is closed.
func (f *subscription) keepChecking(ctx context.Context, n *node, sub redis.PubSubConn, cutOff <-chan struct{}) {
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-cutOff:
			return
		case <-tick.C:
		}
		if sub.Ping("") != nil {
			return
		}
		f.c.checkCutOff(ctx, n)
	}
}

// checkCutOff ends all subscriptions at n if n knows no leader and another node does. The subscriptions
// share one check in each half of a pingInterval.
func (c *Client) checkCutOff(ctx context.Context, n *node) {
	c.mu.Lock()
	plain := c.plain
	c.mu.Unlock()
	nodes, err := c.candidates(ctx)
	if plain || err != nil || len(nodes) < 2 || !n.claimCheck(pingInterval/2) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pingInterval/2) // the next PING must not be late
	defer cancel()
	reply, err := n.do(ctx, "PINGD", "MEMBERS")
	if err != nil || listsLeader(reply) {
		return
	}
	others := moveToFront(nodes, n)[1:]
	if winner, err := c.askMembers(ctx, others); err == nil && listsLeader(winner.reply) {
		n.failed(time.Now(), silent)
		n.reportCutOff()
	}
}

// receive reports events until the connection ends or the node stops answering.
func (f *subscription) receive(sub redis.PubSubConn) error {
	for {
		switch m := sub.ReceiveWithTimeout(pingInterval + f.c.cfg.TryTimeout).(type) {
		case error:
			return fmt.Errorf("subscription: %w", m)
		case redis.Message:
			if key, isKey := strings.CutPrefix(m.Channel, keyspace); isKey {
				f.report(event{key: key, name: string(m.Data)})
			} else {
				f.report(event{flushed: true})
			}
		}
		// A client that only watches needs the current members too.
		f.c.learnSoon(false)
	}
}

// escapeGlob quotes a key prefix for a pattern of SCAN or PSUBSCRIBE.
func escapeGlob(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}
