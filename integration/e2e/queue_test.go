//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// queueClients push to two lists and block on them, on all stores. They pop from the list "plain"
// with BLPOP, and from the list "once" with ONCE BLPOP, which they retry until they get a reply.
type queueClients struct {
	stores        []*procs.Node
	pushing       atomic.Bool // cleared to stop the pushing clients
	popping       atomic.Bool // cleared to stop the popping clients
	pops          atomic.Int64
	uncertainPops atomic.Int64 // BLPOPs without ONCE whose outcome is unknown

	mu     sync.Mutex
	pushed map[string][]string // acknowledged elements by list
	popped map[string]int      // how often each element was popped
}

// queueClient is one of the queueClients. It moves on to the next store after each connection
// failure.
type queueClient struct {
	*queueClients
	id, sequence int
	storeIndex   int
	conn         *respclient.Conn
}

// ask sends a command. sent is false if the command was certainly not executed.
func (c *queueClient) ask(command ...string) (r respclient.Reply, sent bool, err error) {
	if c.conn == nil {
		ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
		defer cancel()
		if c.conn, err = respclient.Dial(ctx, c.stores[c.storeIndex%len(c.stores)].Redis); err != nil {
			c.conn = nil
			c.storeIndex++
			time.Sleep(10 * time.Millisecond)
			return r, false, err
		}
	}
	if err = c.conn.SetDeadline(time.Now().Add(clientTimeout)); err == nil {
		err = c.conn.Send(respclient.AppendCommand(nil, command...))
	}
	if err == nil {
		r, err = c.conn.Read()
	}
	if err != nil {
		_ = c.conn.Close()
		c.conn = nil
		c.storeIndex++
		return r, true, err
	}
	if r.Kind == '-' {
		return r, strings.HasPrefix(r.Text, "UNCERTAIN"), respclient.Error(r.Text)
	}
	return r, true, nil
}

// push pushes unique elements. "ONCE token ms command" runs the command at most once per token
// within that time. Each element is its own token, so a retry cannot push it twice.
func (c *queueClient) push(list string) {
	for c.pushing.Load() {
		c.sequence++
		element := fmt.Sprintf("%s.%d.%d", list, c.id, c.sequence)
		for {
			if _, _, err := c.ask("ONCE", element, "600000", "RPUSH", list, element); err == nil {
				break
			}
		}
		c.mu.Lock()
		c.pushed[list] = append(c.pushed[list], element)
		c.mu.Unlock()
		time.Sleep(2 * time.Millisecond) // slow enough that the other clients block
	}
}

func (c *queueClient) recordPop(r respclient.Reply) {
	c.mu.Lock()
	c.popped[r.Items[1].Text]++
	c.mu.Unlock()
	c.pops.Add(1)
}

func (c *queueClient) pop() {
	for c.popping.Load() {
		r, sent, err := c.ask("BLPOP", "plain", "0.5")
		switch {
		case err == nil && !r.Nil:
			c.recordPop(r)
		case err != nil && sent:
			c.uncertainPops.Add(1)
		}
	}
}

// popOnce pops with ONCE. It keeps a token until it has received an element, so a retry returns an
// element whose reply was lost.
func (c *queueClient) popOnce() {
	for c.popping.Load() {
		c.sequence++
		token := fmt.Sprintf("pop.%d.%d", c.id, c.sequence)
		for {
			r, _, err := c.ask("ONCE", token, "600000", "BLPOP", "once", "0.5")
			if err == nil && !r.Nil {
				c.recordPop(r)
				break
			}
			if err == nil && !c.popping.Load() {
				return
			}
		}
	}
}

// Every acknowledged element is popped exactly once while clients block on all stores and leaders
// are killed. The only exception is an element that is lost with the connection of a client that
// does not use ONCE.
func TestWaitingClientsAndKilledLeaders(t *testing.T) {
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	c := &queueClients{stores: cluster.Stores, pushed: map[string][]string{}, popped: map[string]int{}}
	c.pushing.Store(true)
	c.popping.Store(true)
	var pushing, popping sync.WaitGroup
	defer func() { c.pushing.Store(false); c.popping.Store(false); pushing.Wait(); popping.Wait() }()
	// Start 18 popping and 6 pushing clients, spread over the stores. Their IDs only have to
	// differ.
	for i := range 9 {
		client := func(id int) *queueClient { return &queueClient{queueClients: c, id: id, storeIndex: i} }
		popping.Go(client(i).pop)
		popping.Go(client(10 + i).popOnce)
		if i < 3 {
			pushing.Go(func() { client(20 + i).push("plain") })
			pushing.Go(func() { client(30 + i).push("once") })
		}
	}
	for range 4 {
		enough := c.pops.Load() + 300
		testkit.Await(t, func(context.Context) error {
			if n := c.pops.Load(); n < enough {
				return fmt.Errorf("%d of %d elements popped", n, enough)
			}
			return nil
		})
		leader, err := cluster.WaitHealthy(testkit.Context(t))
		if err == nil {
			err = errors.Join(leader.Kill(), leader.Restart(testkit.Context(t)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c.pushing.Store(false)
	pushing.Wait()
	testkit.Await(t, func(ctx context.Context) error {
		for _, list := range []string{"plain", "once"} {
			if r, err := respclient.Ask(ctx, c.stores[0].Redis, "LLEN", list); err != nil || r.Int > 0 {
				return errors.Join(err, fmt.Errorf("%d elements of %s are left", r.Int, list))
			}
		}
		return nil
	})
	c.popping.Store(false)
	popping.Wait()
	c.check(t)
}

// check fails the test if an element was popped twice, or if more elements are missing than BLPOPs
// without ONCE had an unknown outcome.
func (c *queueClients) check(t *testing.T) {
	t.Helper()
	missing := map[string][]string{}
	for list, elements := range c.pushed {
		for _, e := range elements {
			if c.popped[e] == 0 {
				missing[list] = append(missing[list], e)
			}
		}
	}
	for e, n := range c.popped {
		if n > 1 {
			t.Errorf("%s was popped %d times", e, n)
		}
	}
	t.Logf("%d and %d elements; %d BLPOPs with unknown outcome, %d elements lost with them",
		len(c.pushed["plain"]), len(c.pushed["once"]), c.uncertainPops.Load(), len(missing["plain"]))
	if len(missing["once"]) > 0 || int64(len(missing["plain"])) > c.uncertainPops.Load() {
		t.Errorf("not popped: %v", missing)
	}
}

// No client stays blocked on any node while there is an element for it. All elements of a round
// must be popped before the next round begins.
func TestNoWaitingClientIsForgotten(t *testing.T) {
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	elements := make(chan string, 100)
	blockingCommands := [][]string{
		{"BLPOP", "a", "0"},
		{"BRPOP", "b", "a", "0"},
		{"BLPOP", "c", "b", "a", "0"},
		{"BLMPOP", "0", "2", "b", "c", "LEFT", "COUNT", "2"},
		{"BLMOVE", "c", "a", "LEFT", "RIGHT", "0"},
	}
	var clients sync.WaitGroup
	var conns []*respclient.Conn
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
		clients.Wait()
	}()
	for i := range 30 {
		conn, err := respclient.Dial(testkit.Context(t), cluster.Stores[i%3].Redis)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
		clients.Go(func() {
			// each client keeps its command, so that every list always has a blocked client
			command := blockingCommands[i%len(blockingCommands)]
			for conn.Send(respclient.AppendCommand(nil, command...)) == nil {
				r, err := conn.Read()
				if err != nil {
					return
				}
				switch {
				case r.Kind == '$': // BLMOVE moved the element to a list that another client pops
				case r.Kind != '*' || len(r.Items) != 2:
					t.Errorf("%v: %+v", command, r)
					return
				case r.Items[1].Kind == '*': // BLMPOP returns an array of elements
					for _, e := range r.Items[1].Items {
						elements <- e.Text
					}
				default:
					elements <- r.Items[1].Text
				}
			}
		})
	}
	// Each round pushes one to six elements, varying the store and the list (a, b or c).
	for round := range 60 {
		pending := map[string]bool{}
		for i := range 1 + round%6 {
			element := fmt.Sprintf("%d.%d", round, i)
			pending[element] = true
			if _, err := respclient.Ask(testkit.Context(t), cluster.Stores[(round+i)%3].Redis, "RPUSH", string("abc"[(round+i*i)%3]), element); err != nil {
				t.Fatal(err)
			}
		}
		for timeout := time.After(testkit.Timeout(20 * time.Second)); len(pending) > 0; {
			select {
			case e := <-elements:
				if !pending[e] {
					t.Fatalf("%s was popped, but not pushed in round %d, or twice", e, round)
				}
				delete(pending, e)
			case <-timeout:
				t.Fatalf("round %d: no client got %v", round, pending)
			}
		}
	}
}
