package client

import (
	"bufio"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/resp/glob"
)

// simRedis is a stand-in for Redis on the simulated network: the store's engine with passwords,
// subscriptions and keyspace events. Like Redis, it has no command PINGD and no event for FLUSHALL.
// TestWithRealRedis runs the same scenarios with the real program.
type simRedis struct {
	t        *testing.T
	addr     string
	password string // empty: none
	wg       sync.WaitGroup

	mu       sync.Mutex   // guards the fields below and all sessions
	listener net.Listener // nil while the server is down
	engine   *engine.Engine
	expiry   *time.Timer // removes the next key that expires
	sessions []*simSession
}

// simSession is a connection to a simRedis.
type simSession struct {
	net.Conn
	loggedIn           bool
	channels, patterns []string
}

// startSimRedis starts a server on port 6379 of a simulated machine.
func startSimRedis(t *testing.T, machine, password string) *simRedis {
	t.Helper()
	r := &simRedis{t: t, addr: machine + ":6379", password: password}
	r.start()
	t.Cleanup(r.kill)
	return r
}

// start starts the server without any keys.
func (r *simRedis) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	listener := testkit.ListenOn(r.t, r.addr)
	r.listener, r.engine = listener, engine.New(engine.Options{})
	r.engine.OnEvents(func(events []engine.Event) {
		for _, e := range events {
			if e.Key != nil {
				r.publish(keyspacePrefix+string(e.Key), e.Name)
			}
		}
	})
	r.expiry = time.AfterFunc(0, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.apply()
	})
	r.wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.wg.Go(func() { r.serve(&simSession{Conn: conn, loggedIn: r.password == ""}) })
		}
	})
}

// kill stops the server and closes its connections.
func (r *simRedis) kill() {
	r.mu.Lock()
	if r.listener != nil {
		r.listener.Close()
	}
	for _, s := range r.sessions {
		s.Close()
	}
	r.listener, r.sessions = nil, nil
	r.expiry.Stop()
	r.mu.Unlock()
	r.wg.Wait()
}

func (r *simRedis) serve(s *simSession) {
	defer s.Close()
	r.mu.Lock()
	running := r.listener != nil
	r.sessions = append(r.sessions, s)
	r.mu.Unlock()
	for in := bufio.NewReader(s); running; {
		args, err := readArgs(in)
		if err != nil {
			return
		}
		r.mu.Lock()
		_, err = s.Write(r.run(s, args))
		r.mu.Unlock()
		running = err == nil
	}
}

// run runs a command and returns its reply. r.mu is held.
func (r *simRedis) run(s *simSession, args []string) (reply []byte) {
	name := strings.ToLower(args[0])
	switch {
	case name == "auth" && args[1] == r.password:
		s.loggedIn = true
		return []byte("+OK\r\n")
	case name == "auth":
		return []byte("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	case name == "pingd":
		return []byte("-ERR unknown command 'PINGD'\r\n")
	case !s.loggedIn:
		return []byte("-NOAUTH Authentication required.\r\n")
	case name == "ping" && len(s.channels) > 0:
		return appendCommand(nil, "pong", "")
	case name == "publish":
		r.publish(args[1], args[2])
		return []byte(":0\r\n")
	case name == "subscribe":
		s.channels = append(s.channels, args[1:]...)
	case name == "psubscribe":
		s.patterns = append(s.patterns, args[1:]...)
	default:
		cmd := engine.Command{Proto: 2}
		for _, arg := range args {
			cmd.Args = append(cmd.Args, []byte(arg))
		}
		return r.apply(cmd)
	}
	// Confirm each new subscription.
	for _, topic := range args[1:] {
		reply = append(reply, "*3\r\n"+bulk(name)+bulk(topic)...)
		reply = resp.AppendInt(reply, int64(len(s.channels)+len(s.patterns)))
	}
	return reply
}

// apply removes expired keys, runs cmds and returns their replies. r.mu is held.
func (r *simRedis) apply(cmds ...engine.Command) []byte {
	var out engine.Replies
	r.engine.Apply(engine.Stamp{UnixMilli: time.Now().UnixMilli()}, cmds, &out)
	if due, ok := r.engine.NextDue(); ok && r.listener != nil {
		r.expiry.Reset(time.Until(time.UnixMilli(due + 1)))
	}
	return out.Buf
}

// publish sends a message to its subscribers. r.mu is held.
func (r *simRedis) publish(channel, payload string) {
	for _, s := range r.sessions {
		if slices.Contains(s.channels, channel) {
			_, _ = s.Write(appendCommand(nil, "message", channel, payload)) // serve notices a closed connection
		}
		for _, pattern := range s.patterns {
			if glob.Match([]byte(pattern), []byte(channel)) {
				_, _ = s.Write(appendCommand(nil, "pmessage", pattern, channel, payload))
			}
		}
	}
}

// withSimRedis runs a scenario in fake time with the address of a new simRedis.
func withSimRedis(t *testing.T, scenario func(t *testing.T, addr string)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) { scenario(t, startSimRedis(t, "10.0.0.1", "").addr) })
}
