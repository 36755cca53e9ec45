package blocking

import (
	"context"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
)

var stateNames = map[state]string{
	stateQueued: "queued", stateDue: "due", stateRunning: "running", stateAtLeader: "atLeader", stateDone: "done",
}

// documentedTransitions returns the rows of the table in the package comment, as "from to".
func documentedTransitions(t *testing.T) map[string]bool {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^//\t([a-z]\w+) +(\w+) `).FindAllStringSubmatch(string(doc), -1) {
		rows[row[1]+" "+row[2]] = true
	}
	return rows
}

// cluster simulates three nodes that share one engine, with random delays between them. It fails
// the test if a waiter makes a transition that the package comment does not list.
type cluster struct {
	t     *testing.T
	log   *fakeStore // stands for the replicated log and the data of all nodes
	nodes []*node
	tasks sync.WaitGroup // messages in flight, and clients

	mu        sync.Mutex
	rng       *rand.Rand
	leader    *node
	link      context.Context // the connections to the leader; done when they fail
	breakLink context.CancelFunc
	failEvery int // on average, one in this many calls of Do fails; 0 means never
}

// node is the Store of one Manager in a cluster.
type node struct {
	*cluster
	name    string
	manager *Manager
	hooks   replica.ServerHooks
	// lastRequest is closed when the node's latest request has arrived. It keeps requests in order,
	// as a connection does.
	lastRequest chan struct{}
}

func newCluster(t *testing.T, seed uint64) *cluster {
	c := &cluster{t: t, log: newFakeStore(), rng: rand.New(rand.NewPCG(seed, 1))}
	c.link, c.breakLink = context.WithCancel(t.Context())
	documented := documentedTransitions(t)
	for i := range 3 {
		n := &node{cluster: c, name: strconv.Itoa(i), lastRequest: make(chan struct{})}
		close(n.lastRequest)
		n.manager = NewManager(n, nil)
		n.manager.onTransition = func(from, to state) {
			if transition := stateNames[from] + " " + stateNames[to]; !documented[transition] {
				t.Errorf("seed %d: undocumented transition: %s", seed, transition)
			}
		}
		c.nodes = append(c.nodes, n)
		runManager(t, n.manager)
	}
	c.leader = c.nodes[0]
	c.log.engine.OnEvents(func(events []engine.Event) {
		for _, n := range c.nodes {
			n.manager.KeysChanged(events)
		}
	})
	t.Cleanup(c.tasks.Wait)
	return c
}

func (c *cluster) random(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rng.IntN(n)
}

// delay sleeps for the duration of one network hop.
func (c *cluster) delay() { time.Sleep(time.Duration(1+c.random(3000)) * time.Microsecond) }

// changeLeader makes next the leader. With crash set, the connections to the former leader fail.
func (c *cluster) changeLeader(next *node, crash bool) {
	c.mu.Lock()
	c.leader = next
	if crash {
		c.breakLink()
		c.link, c.breakLink = context.WithCancel(c.t.Context())
	}
	c.mu.Unlock()
	for _, n := range c.nodes {
		n.manager.LeaderChanged()
	}
}

// apply runs a command directly on the engine and returns its reply.
func (c *cluster) apply(words string) string {
	var out engine.Replies
	_ = c.log.Do(c.t.Context(), []engine.Command{command(words)}, &out)
	return string(out.Buf)
}

// wantNoWaiters checks that the Managers have released everything.
func (c *cluster) wantNoWaiters() {
	for _, n := range c.nodes {
		m := n.manager
		m.mu.Lock()
		leftovers := len(m.popQueues) + len(m.streamQueues) + len(m.remoteWaiters) + len(m.remoteNodes)
		if leftovers != 0 || m.numAtLeader != 0 || m.numPops.Load() != 0 || m.numStreamReads.Load() != 0 {
			c.t.Errorf("node %s has not released all waiters", n.name)
		}
		m.mu.Unlock()
	}
}

func (n *node) Engine() *engine.Engine              { return n.log.engine }
func (n *node) SetServer(hooks replica.ServerHooks) { n.hooks = hooks }

func (n *node) IsLeader() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader == n
}

// Do applies commands after a delay. If n is a follower, the leader appends the pops that they
// serve. A simulated failure is ErrUncertain, whether or not the commands were applied, or
// ErrNoLeader if they were not.
func (n *node) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	n.mu.Lock()
	leader := n.leader
	var err error
	applied := true
	if n.failEvery > 0 && n.rng.IntN(n.failEvery) == 0 {
		err = replica.ErrUncertain
		applied = n.rng.IntN(2) == 0
		if !applied && n.rng.IntN(2) == 0 {
			err = replica.ErrNoLeader
		}
	}
	n.mu.Unlock()

	var pops []engine.Command
	var done func(*engine.Replies, error)
	if leader != n {
		pops, done = leader.hooks.FollowUp(cmds)
	}
	n.delay()
	var replies, popReplies engine.Replies
	if applied {
		_ = n.log.Do(ctx, slices.Concat(cmds, pops), &replies)
	}
	n.delay()
	for i := 0; err == nil && i < replies.Len(); i++ {
		to := out
		if i >= len(cmds) {
			to = &popReplies
		}
		to.Buf = append(to.Buf, replies.At(i)...)
		to.End()
	}
	if len(pops) > 0 {
		done(&popReplies, err)
	}
	return err
}

// AskLeader delivers a request and its response, each after a delay, unless the link fails first.
// hooks.Asked and hooks.FollowUp are the functions that the leader's Manager has registered with
// SetServer.
func (n *node) AskLeader(request []byte, then func([]byte, error)) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	leader, link := n.leader, n.link
	previous, arrived := n.lastRequest, make(chan struct{})
	n.lastRequest = arrived
	n.tasks.Go(func() {
		<-previous
		n.delay()
		responses := make(chan []byte, 1)
		leader.hooks.Asked(replica.Question{
			Body: request, Node: n.name, Ctx: link, Probe: n.delay,
			Answer: func(response []byte) { responses <- response },
			Alive:  func() bool { return link.Err() == nil },
		})
		close(arrived)
		var response []byte
		select {
		case response = <-responses:
			n.delay()
		case <-link.Done():
		}
		if link.Err() != nil {
			then(nil, replica.ErrUncertain)
		} else {
			then(response, nil)
		}
	})
	return nil
}

// client is a Client that a test can disconnect or unblock.
type client struct {
	wake      chan struct{}
	interrupt chan bool   // true disconnects the client; false is CLIENT UNBLOCK
	reply     chan string // receives the result of Manager.Wait
}

// block starts a blocking command on n.
func (n *node) block(words string) *client {
	c := &client{wake: make(chan struct{}, 1), interrupt: make(chan bool, 1), reply: make(chan string, 1)}
	n.tasks.Go(func() {
		reply, _ := n.manager.Wait(n.t.Context(), command(words), time.Now(), c)
		c.reply <- string(reply)
	})
	return c
}

func (c *client) ID() int64 { return 0 }
func (c *client) Wake()     { c.wake <- struct{}{} }

func (c *client) Sleep(timeout time.Duration, _ *Command) (disconnected bool, err error) {
	var expired <-chan time.Time
	if timeout > 0 {
		expired = time.After(timeout)
	}
	select {
	case <-c.wake:
	case <-expired:
	case disconnected = <-c.interrupt:
	}
	return disconnected, nil
}
