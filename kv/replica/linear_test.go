package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"pingd/integration/testkit"
)

// counterOp is an operation on one key: INCR or GET.
type counterOp struct {
	incr bool
	key  int
}

// counterModel is a counter that INCR increments. A result of -1 means that the outcome
// of an INCR is unknown.
var counterModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[int][]porcupine.Operation{}
		for _, o := range history {
			k := o.Input.(counterOp).key
			byKey[k] = append(byKey[k], o)
		}
		var parts [][]porcupine.Operation
		for _, p := range byKey {
			parts = append(parts, p)
		}
		return parts
	},
	Init: func() any { return int64(0) },
	Step: func(state, in, out any) (bool, any) {
		n, got := state.(int64), out.(int64)
		if !in.(counterOp).incr {
			return got == n, n
		}
		return got == -1 || got == n+1, n + 1
	},
	Equal: func(a, b any) bool { return a == b },
}

func TestLinearizableOnEveryNode(t *testing.T) {
	for name, lease := range map[string]bool{"without a lease": false, "with a lease": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				checkLinearizable(t, newCluster(t, 3, func(cfg *Config) { cfg.LeaseReads = lease }))
			})
		})
	}
}

// checkLinearizable runs clients on all nodes while leaders fail, and checks their history with
// Porcupine.
func checkLinearizable(t *testing.T, c *cluster) {
	c.form()
	start := time.Now()
	var mu sync.Mutex
	var history []porcupine.Operation
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	reads, writes := 0, 0
	for id := range 9 {
		nd := c.nodes[id%3]
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(id), 1))
			for !stop.Load() {
				o := counterOp{incr: r.IntN(2) == 0, key: r.IntN(3)}
				call := time.Since(start).Nanoseconds()
				got, err := nd.runCounterOp(o)
				end := time.Since(start).Nanoseconds()
				if err != nil && (!o.incr || !errors.Is(err, ErrUncertain)) {
					time.Sleep(2 * time.Millisecond)
					continue // not applied
				}
				if err != nil {
					got, end = -1, 1<<62 // may take effect at any later time
				}
				mu.Lock()
				history = append(history, porcupine.Operation{ClientId: len(history), Input: o, Call: call, Output: got, Return: end})
				if o.incr {
					writes++
				} else {
					reads++
				}
				mu.Unlock()
				time.Sleep(time.Duration(r.IntN(20)) * time.Millisecond)
			}
		})
	}
	// The faults take turns: the leader is cut off, the leader is killed and restarted, a follower
	// is cut off, and the leadership is transferred.
	for i := range testkit.Cases(4, 40) {
		time.Sleep(200 * time.Millisecond)
		switch victim := c.leader(); i % 4 {
		case 0:
			victim.isolate()
			time.Sleep(500 * time.Millisecond)
			victim.heal()
		case 1:
			victim.kill()
			victim.start()
		case 2:
			f := c.others(victim)[0]
			f.isolate()
			time.Sleep(300 * time.Millisecond)
			f.heal()
		case 3:
			if err := victim.replica().Transfer(t.Context(), c.others(victim)[0].name); err != nil {
				t.Error(err)
			}
		}
	}
	c.leader()
	time.Sleep(200 * time.Millisecond)
	testkit.Eventually(t, "enough operations", func() bool { mu.Lock(); defer mu.Unlock(); return min(reads, writes) >= 100 })
	stop.Store(true)
	wg.Wait()
	t.Logf("%d reads, %d writes", reads, writes)
	if !porcupine.CheckOperations(counterModel, history) {
		t.Fatal("history is not linearizable")
	}
}

// runCounterOp runs o on the node and returns the counter's value. A missing key counts as 0.
func (nd *node) runCounterOp(o counterOp) (int64, error) {
	key := fmt.Sprintf("c%d", o.key)
	if o.incr {
		reply, err := nd.do("INCR", key)
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimPrefix(reply, ":"), 10, 64)
	}
	reply, err := nd.do("GET", key)
	if err != nil {
		return 0, err
	}
	if reply == "$-1" {
		return 0, nil
	}
	_, digits, _ := strings.Cut(reply, "\r\n")
	return strconv.ParseInt(digits, 10, 64)
}

func TestIsolatedLeaderServesNoRead(t *testing.T) {
	for name, lease := range map[string]bool{"without a lease": false, "with a lease": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				checkIsolatedLeader(t, newCluster(t, 3, func(cfg *Config) { cfg.RouteWait, cfg.LeaseReads = 700*time.Millisecond, lease }))
			})
		})
	}
}

// checkIsolatedLeader cuts the leader off and writes a new value through its successor. The old
// leader must not return the old value or acknowledge a write.
func checkIsolatedLeader(t *testing.T, c *cluster) {
	old := c.form()
	old.mustDo("SET", "k", "old")
	old.isolate()
	c.leaderOtherThan(old).mustDo("SET", "k", "new")
	if reply, err := old.do("GET", "k"); !errors.Is(err, ErrNoLeader) {
		t.Fatalf("isolated leader replied %q, %v", reply, err)
	}
	if _, err := old.do("SET", "k", "lost"); !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrUncertain) {
		t.Fatalf("isolated leader accepted a write: %v", err)
	}
	old.heal()
	c.awaitReady()
	if got := old.mustDo("GET", "k"); got != "$3\r\nnew" {
		t.Errorf("the old leader returns %q", got)
	}
}
