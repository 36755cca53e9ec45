//go:build e2e

package drills

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// redisClients returns a writer for each node and for the virtual address, and a publisher on each
// survivor whose subscriber is on the other survivor. The requests of a retryable client must
// succeed in time. A stranded client's requests may fail, and only the numbers that it receives are
// checked.
func (d *drill) redisClients() []*client {
	targetKind := retryable
	if d.fault.losesMachine {
		targetKind = stranded
	}
	clients := []*client{
		{"write at the virtual address", retryable, d.write(d.newPool(virtualIP))},
		{"write on " + d.target.Name, targetKind, d.write(d.newPool(d.target.IP))},
	}
	for i, n := range d.survivors {
		other := d.survivors[1-i]
		clients = append(clients,
			&client{"write on " + n.Name, retryable, d.write(d.newPool(n.IP))},
			&client{"message from " + n.Name + " to " + other.Name, retryable, d.publish(d.newPool(n.IP), other)})
	}
	return clients
}

// dialStore opens an authenticated connection to the store at an IP address.
func (s *site) dialStore(ctx context.Context, ip string) (*respclient.Conn, error) {
	raw, err := s.dial(ctx, "tcp", ip+":6379")
	if err != nil {
		return nil, err
	}
	conn := respclient.NewConn(tls.Client(raw, s.tlsConfig("pingd")))
	if _, err := call(ctx, conn, "AUTH", s.secret); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// call sends a command and waits for its reply until ctx ends.
func call(ctx context.Context, conn *respclient.Conn, command ...string) (respclient.Reply, error) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return conn.Call(command...)
}

// pool holds the idle connections to one store.
type pool struct {
	drill *drill
	ip    string
	idle  chan *respclient.Conn
}

func (d *drill) newPool(ip string) *pool {
	return &pool{drill: d, ip: ip, idle: make(chan *respclient.Conn, maxInFlight)}
}

// call sends a command. Like a client library, it asks for another attempt if the connection breaks.
func (p *pool) call(ctx context.Context, command ...string) (reply respclient.Reply, err error) {
	var conn *respclient.Conn
	select {
	case conn = <-p.idle:
	default:
		if conn, err = p.drill.site.dialStore(ctx, p.ip); err != nil {
			return reply, resendError{err}
		}
		context.AfterFunc(p.drill.ctx, func() { conn.Close() })
	}
	reply, err = call(ctx, conn, command...)
	if _, isReply := errors.AsType[respclient.Error](err); err != nil && !isReply {
		conn.Close()
		return reply, resendError{err}
	}
	select {
	case p.idle <- conn:
	default:
		conn.Close()
	}
	return reply, err
}

// write increments a number and enters the result into the ledger. As docs/clients.md advises, it
// uses ONCE, which applies a command only once for each token, and sends the write again if the
// outcome is unknown.
func (d *drill) write(store *pool) func(context.Context, *request) error {
	return func(ctx context.Context, r *request) error {
		reply, err := store.call(ctx, "ONCE", r.id, "60000", "INCR", d.site.writes.key)
		if refusal, ok := errors.AsType[respclient.Error](err); ok && strings.HasPrefix(string(refusal), "UNCERTAIN") {
			return resendError{err}
		}
		if err != nil {
			return err
		}
		return d.site.writes.acknowledge(reply.Int)
	}
}

// deliveryTimeout is the time after which a published message counts as lost.
const deliveryTimeout = 5 * time.Second

// subscription is one connection of a subscriber.
type subscription struct {
	waiting sync.Map      // from the ID of a request to a channel that is closed when its message arrives
	ended   chan struct{} // closed when the connection has ended
}

// subscribe subscribes to a channel on a node, stores the subscription in current once the node has
// confirmed it, and returns when the connection ends.
func (d *drill) subscribe(n *node, channel string, current *atomic.Pointer[subscription]) {
	conn, err := d.site.dialStore(d.ctx, n.IP)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(d.ctx, func() { conn.Close() })()
	if _, err := conn.Call("SUBSCRIBE", channel); err != nil {
		return
	}
	s := &subscription{ended: make(chan struct{})}
	defer close(s.ended)
	current.Store(s)
	defer current.Store(nil)
	for {
		message, err := conn.Read()
		if err != nil || len(message.Items) != 3 {
			return
		}
		if arrived, ok := s.waiting.LoadAndDelete(message.Items[2].Text); ok {
			close(arrived.(chan struct{}))
		}
	}
}

// publish returns a request that publishes a message and waits until a subscriber on another node has it.
// A node that loses the leadership disconnects its clients, and Pub/Sub does not store messages. So the
// request is sent again if the subscriber was disconnected, and fails if a connected subscriber misses it.
func (d *drill) publish(store *pool, subscriber *node) func(context.Context, *request) error {
	channel := "to-" + subscriber.Name
	var current atomic.Pointer[subscription]
	go func() {
		for ok := true; ok; ok = testkit.Sleep(d.ctx, resendPause) {
			d.subscribe(subscriber, channel, &current)
		}
	}()
	testkit.Eventually(d.t, "a subscription on "+subscriber.Name, func() bool { return current.Load() != nil })
	errDisconnected := resendError{errors.New("the subscriber is disconnected")}
	return func(ctx context.Context, r *request) error {
		s, arrived := current.Load(), make(chan struct{})
		if s == nil {
			return errDisconnected
		}
		s.waiting.Store(r.id, arrived)
		if _, err := store.call(ctx, "PUBLISH", channel, r.id); err != nil {
			return err
		}
		select {
		case <-arrived:
			return nil
		case <-s.ended:
			return errDisconnected
		case <-time.After(deliveryTimeout):
			return errors.New("the message was not delivered")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ledger holds the numbers that clients have received for one key, in all drills of a site.
type ledger struct {
	key     string
	mu      sync.Mutex
	numbers *loadgen.Ledger
}

func newLedger(key string) *ledger { return &ledger{key: key, numbers: loadgen.NewLedger(0)} }

func (l *ledger) acknowledge(number int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := l.numbers.Ack(number) // a duplicate appears in the account
	return err
}

// account compares the ledger with the value of its key.
func (l *ledger) account(final int64) loadgen.Account {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.numbers.Close(final)
}
