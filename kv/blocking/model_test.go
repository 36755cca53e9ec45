package blocking

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// The tests in this file use two lists (l1, l2), a sorted set (z) and a stream (s) with the group g.
// Elements are named e1, e2 and so on, and each command takes the oldest element of a key.

var elementPattern = regexp.MustCompile(`e\d+`)

// randomPush returns a key and the command that adds element number n to it.
func randomPush(rng *rand.Rand, n int) (key, words string) {
	switch key = []string{"l1", "l2", "z", "s"}[rng.IntN(4)]; key {
	case "z":
		return key, fmt.Sprintf("ZADD z %d e%[1]d", n)
	case "s":
		return key, fmt.Sprintf("XADD s * f e%d", n)
	}
	return key, fmt.Sprintf("RPUSH %s e%d", key, n)
}

// randomBlock returns a blocking command that takes one element, and its keys in order.
func randomBlock(rng *rand.Rand, timeout time.Duration) (keys []string, words string) {
	seconds := timeout.Seconds()
	switch rng.IntN(6) {
	case 0:
		return []string{"l1"}, fmt.Sprintf("BLPOP l1 %g", seconds)
	case 1:
		return []string{"l2", "l1"}, fmt.Sprintf("BLPOP l2 l1 l2 %g", seconds)
	case 2:
		return []string{"l1", "l2"}, fmt.Sprintf("BLMPOP %g 2 l1 l2 LEFT", seconds)
	case 3:
		return []string{"l2"}, fmt.Sprintf("BLMOVE l2 moved LEFT RIGHT %g", seconds)
	case 4:
		return []string{"z"}, fmt.Sprintf("BZPOPMIN z %g", seconds)
	}
	return []string{"s"}, fmt.Sprintf("XREADGROUP GROUP g c COUNT 1 BLOCK %d STREAMS s >", timeout.Milliseconds())
}

// model is the reference: a single Redis server on which everything happens at once.
type model struct {
	elements map[string][]string // by key, oldest first
	blocked  []*modelClient      // oldest first
	finished []*modelClient      // since the last comparison
}

// modelClient is a real blocked client, with the result that the model expects for it.
type modelClient struct {
	*client
	words    string
	keys     []string
	deadline time.Time // zero means none
	want     string    // the element, or empty if the client gets none
}

// serve gives elements to the blocked clients, oldest first, and ends the waits that have timed out.
func (m *model) serve() {
	for _, c := range slices.Clone(m.blocked) {
		i := slices.IndexFunc(c.keys, func(key string) bool { return len(m.elements[key]) > 0 })
		if i >= 0 {
			key := c.keys[i]
			c.want, m.elements[key] = m.elements[key][0], m.elements[key][1:]
			m.finish(c)
		} else if !c.deadline.IsZero() && time.Now().After(c.deadline) {
			m.finish(c)
		}
	}
}

func (m *model) finish(c *modelClient) {
	m.blocked = slices.DeleteFunc(m.blocked, func(other *modelClient) bool { return other == c })
	m.finished = append(m.finished, c)
}

// compare checks that exactly the clients that have finished in the model have their replies.
func (m *model) compare() error {
	for _, c := range m.finished {
		if len(c.reply) == 0 {
			return fmt.Errorf("%s is still blocked, want %q", c.words, c.want)
		}
		if reply := <-c.reply; elementPattern.FindString(reply) != c.want || strings.HasPrefix(reply, "-") {
			return fmt.Errorf("%s: got %q, want %q", c.words, reply, c.want)
		}
	}
	m.finished = nil
	for _, c := range m.blocked {
		if len(c.reply) > 0 {
			return fmt.Errorf("%s: got %q, want it to stay blocked", c.words, <-c.reply)
		}
	}
	return nil
}

// When the cluster has time to settle after each step, it behaves exactly like the model: the same
// clients get the same elements, whichever node they use and however often the leader changes.
func TestAgainstModel(t *testing.T) {
	const stepTime = time.Second
	for seed := range uint64(30) {
		testkit.Simulate(t, func(t *testing.T) {
			c := newCluster(t, seed)
			c.apply("XGROUP CREATE s g $ MKSTREAM")
			rng := rand.New(rand.NewPCG(seed, 2))
			ref := &model{elements: map[string][]string{}}
			for step := range 150 {
				n := c.nodes[rng.IntN(len(c.nodes))]
				switch action := rng.IntN(10); {
				case action < 5: // a client blocks
					var timeout time.Duration
					blocked := &modelClient{}
					if rng.IntN(2) == 0 { // times out in the middle of a later step
						timeout = time.Duration(rng.IntN(10))*stepTime + stepTime/2
						blocked.deadline = time.Now().Add(timeout)
					}
					blocked.keys, blocked.words = randomBlock(rng, timeout)
					if blocked.keys[0] == "s" {
						n = c.nodes[0] // stream reads are ordered only within a node
					}
					blocked.client = n.block(blocked.words)
					ref.blocked = append(ref.blocked, blocked)
				case action < 8: // an element is pushed
					key, words := randomPush(rng, step)
					ref.elements[key] = append(ref.elements[key], fmt.Sprint("e", step))
					if rng.IntN(3) == 0 {
						c.apply(words) // like a script's push, visible only through its event
					} else {
						_ = n.manager.DoAndServe(t.Context(), []engine.Command{command(words)}, &engine.Replies{})
					}
				case action == 8 && len(ref.blocked) > 0: // a client disconnects or is unblocked
					leaving := ref.blocked[rng.IntN(len(ref.blocked))]
					leaving.interrupt <- rng.IntN(2) == 0
					ref.finish(leaving)
				default:
					c.changeLeader(n, rng.IntN(2) == 0 /* crash */)
				}
				ref.serve()
				time.Sleep(stepTime)
				ref.serve()
				if err := ref.compare(); err != nil {
					t.Errorf("seed %d, step %d: %v", seed, step, err)
					break
				}
			}
			for _, blocked := range ref.blocked {
				blocked.interrupt <- true
			}
			time.Sleep(stepTime)
			c.wantNoWaiters()
		})
	}
}

// When pushes, pops, timeouts and leader changes overlap, no element is delivered twice, and an
// element is lost only if a client was told that its outcome is uncertain. Odd seeds add failures of
// the store and of connections. Even seeds instead let clients disconnect, and may lose nothing.
func TestOverlappingOperations(t *testing.T) {
	for seed := range uint64(30) {
		testkit.Simulate(t, func(t *testing.T) { testOverlappingOperations(t, seed, seed%2 == 1) })
	}
}

func testOverlappingOperations(t *testing.T, seed uint64, failures bool) {
	c := newCluster(t, seed)
	c.apply("XGROUP CREATE s g $ MKSTREAM")
	if failures {
		c.failEvery = 10
	}
	rng := rand.New(rand.NewPCG(seed, 2))
	var clients []*client
	var pushes sync.WaitGroup
	acknowledged := make([]bool, 300) // by element number
	for step := range acknowledged {
		n := c.nodes[rng.IntN(len(c.nodes))]
		switch action := rng.IntN(20); {
		case action < 9: // a client blocks
			_, words := randomBlock(rng, time.Duration(1+rng.IntN(100))*time.Millisecond)
			clients = append(clients, n.block(words))
		case action < 16: // an element is pushed
			_, words := randomPush(rng, step)
			pushes.Go(func() {
				err := n.manager.DoAndServe(t.Context(), []engine.Command{command(words)}, &engine.Replies{})
				acknowledged[step] = err == nil
			})
		case action < 19 && len(clients) > 0: // a recent client disconnects or is unblocked
			recent := clients[max(0, len(clients)-1-rng.IntN(4))]
			disconnect := !failures && rng.IntN(2) == 0
			if len(recent.interrupt) == 0 {
				recent.interrupt <- disconnect
			}
		default:
			c.changeLeader(n, failures)
		}
		time.Sleep(time.Duration(rng.IntN(4000)) * time.Microsecond)
	}
	pushes.Wait()

	var replies strings.Builder
	for _, blocked := range clients {
		replies.WriteString(<-blocked.reply)
	}
	time.Sleep(time.Second)
	c.wantNoWaiters()
	for _, drain := range []string{"LRANGE l1 0 -1", "LRANGE l2 0 -1", "ZRANGE z 0 -1", "XREADGROUP GROUP g c STREAMS s >"} {
		replies.WriteString(c.apply(drain))
	}
	seen := map[string]bool{}
	for _, element := range elementPattern.FindAllString(replies.String(), -1) {
		if seen[element] {
			t.Errorf("seed %d: %s was delivered twice", seed, element)
		}
		seen[element] = true
	}
	var lost []int
	for n, ok := range acknowledged {
		if ok && !seen[fmt.Sprint("e", n)] {
			lost = append(lost, n)
		}
	}
	if uncertain := strings.Count(replies.String(), "-UNCERTAIN "); len(lost) > uncertain {
		t.Errorf("seed %d: elements %v were lost, but only %d outcomes were uncertain", seed, lost, uncertain)
	}
}
