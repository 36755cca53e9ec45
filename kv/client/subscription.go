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

// keyspacePrefix starts the channel name for a key's events. All roles keep their keys in database
// 0.
const keyspacePrefix = "__keyspace@0__:"

// flushChannels announce FLUSHDB and FLUSHALL. Only pingd publishes on them; Redis does not.
var flushChannels = []any{"__keyevent@0__:flushdb", "__keyevent@0__:flushall"}

// pingInterval is the time between two checks that a subscription still works.
const pingInterval = time.Second

// event is what a subscription reports: a change of a key, or of the subscription.
type event struct {
	connected    bool   // the subscription is established; any key may have changed before
	disconnected bool   // events may be missed from now on
	flushed      bool   // all keys were removed
	key          string // the key that changed
	name         string // the name of the change, such as set, del or expired
}

// A subscription receives keyspace events. It moves to another node if its current node stops
// responding, or is cut off from the majority and so no longer receives changes.
type subscription struct {
	client  *Client
	pattern bool   // topic is a prefix of keys; otherwise one key
	topic   string // key or prefix
	report  func(event)
}

// run subscribes and reports events until ctx is done. It returns early only with ErrAuth or
// ErrClosed.
func (s *subscription) run(ctx context.Context) error {
	delays := backoff.Exponential{Min: backoffMin, Max: time.Second}
	for failures := 0; ; failures++ {
		nodes, err := s.client.candidates(ctx)
		if err != nil {
			return err
		}
		if failures == 0 {
			nodes = s.client.respondingFirst(ctx, nodes)
		}
		n := nodes[failures%len(nodes)]
		const maxDialDoublings = 4 // the timeout for connecting doubles with each failure
		subscribed, err := s.listenAt(ctx, n, s.client.cfg.TryTimeout<<min(failures, maxDialDoublings))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		result := classify(err)
		if result == authFailed && !s.client.secretAccepted() {
			return authError(n.addr, len(s.client.cfg.Secrets) > 0, err)
		}
		// Losing the subscription counts as a failure even if the node sent a regular error reply.
		// The outcomes that do not count as failures are ordered before notRun, so max raises them
		// to notRun.
		s.client.recordOutcome(n, max(result, notRun), err)
		s.report(event{disconnected: true})
		if subscribed {
			// Start again with the best node.
			failures = -1
			delays.Reset()
			continue
		}
		if sleepWithJitter(ctx, delays.Next()) != nil {
			return ctx.Err()
		}
	}
}

// secretAccepted reports whether any node has ever accepted the secret. If so, a rejection points
// to one misconfigured node and is no reason to give up.
func (c *Client) secretAccepted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.everReplied
}

// listenAt subscribes at one node and reports events until the connection fails. subscribed reports
// whether the node confirmed the subscription.
func (s *subscription) listenAt(ctx context.Context, n *node, dialTimeout time.Duration) (subscribed bool, err error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	cn, err := n.pool.take(dialing, unlimited)
	if err != nil {
		return false, err
	}
	n.pool.detach() // the subscription keeps the connection, which never returns to the pool
	defer cn.close()
	stop := context.AfterFunc(ctx, func() { _ = cn.raw.Close() })
	defer stop()

	sub := redis.PubSubConn{Conn: cn.Conn}
	confirmations, err := s.subscribe(sub)
	if err != nil {
		return false, err
	}
	for range confirmations {
		if err, failed := sub.ReceiveWithTimeout(s.client.cfg.TryTimeout).(error); failed {
			return false, err
		}
	}
	n.markHealthy()
	s.report(event{connected: true})
	checking, stopChecking := context.WithCancel(ctx)
	cutOff := n.nextCutOff() // closed when checkCutOff finds that n has lost its leader
	var wg sync.WaitGroup
	wg.Go(func() {
		s.keepChecking(checking, n, sub, cutOff)
		_ = cn.raw.Close() // ends receive
	})
	err = s.receive(sub)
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
func (s *subscription) subscribe(sub redis.PubSubConn) (int, error) {
	channels := slices.Clone(flushChannels)
	if !s.pattern {
		channels = append(channels, keyspacePrefix+s.topic)
	}
	if err := sub.Subscribe(channels...); err != nil || !s.pattern {
		return len(channels), err
	}
	return len(channels) + 1, sub.PSubscribe(keyspacePrefix + escapeGlob(s.topic) + "*")
}

var errCutOff = errors.New("subscription: the node is cut off from the leader")

// keepChecking sends a PING every pingInterval and checks that the node has a leader. It returns
// when ctx is done, the connection fails, or cutOff is closed.
func (s *subscription) keepChecking(ctx context.Context, n *node, sub redis.PubSubConn, cutOff <-chan struct{}) {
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
		s.client.checkCutOff(ctx, n)
	}
}

// checkCutOff ends all subscriptions at n if n knows no leader but another node does. It checks at
// most twice per pingInterval, however many subscriptions call it.
func (c *Client) checkCutOff(ctx context.Context, n *node) {
	c.mu.Lock()
	noMemberList := c.noMemberList
	c.mu.Unlock()
	nodes, err := c.candidates(ctx)
	if noMemberList || err != nil || len(nodes) < 2 || !n.claimCheck(pingInterval/2) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pingInterval/2) // the next PING must not be late
	defer cancel()
	reply, err := n.do(ctx, "PINGD", "MEMBERS")
	if err != nil || listsLeader(reply) {
		return
	}
	others := moveToFront(nodes, n)[1:]
	if winner, err := c.requestMembers(ctx, others); err == nil && listsLeader(winner.reply) {
		n.markFailed(time.Now(), silent)
		n.reportCutOff()
	}
}

// receive reports events until the connection closes or the node stops responding.
func (s *subscription) receive(sub redis.PubSubConn) error {
	for {
		switch m := sub.ReceiveWithTimeout(pingInterval + s.client.cfg.TryTimeout).(type) {
		case error:
			return fmt.Errorf("subscription: %w", m)
		case redis.Message:
			if key, isKey := strings.CutPrefix(m.Channel, keyspacePrefix); isKey {
				s.report(event{key: key, name: string(m.Data)})
			} else {
				s.report(event{flushed: true})
			}
		}
		// A client that only watches needs the current members too.
		s.client.refreshMembersIfStale(false /* after a failure */)
	}
}

// escapeGlob quotes a key prefix for a pattern of SCAN or PSUBSCRIBE.
func escapeGlob(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}
