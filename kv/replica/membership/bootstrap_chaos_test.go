package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// runner runs a node's Bootstrapper, and a new one after each restart.
type runner struct {
	*testNode
	cancel context.CancelFunc
	done   chan struct{}
}

func (r *runner) start(t *testing.T) {
	r.restart(3 /* expected nodes */)
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel, r.done = cancel, make(chan struct{})
	go func() {
		defer close(r.done)
		if err := r.bootstrapper.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", r.id.Name, err)
		}
	}()
}

func (r *runner) stop() { r.cancel(); <-r.done; r.wg.Wait() }

func (r *runner) setDown(w *testNodes, down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.down = down
}

// clusterSet records every cluster that a node has belonged to, even if the node has lost its disk
// since.
type clusterSet struct {
	mu   sync.Mutex
	seen map[string]bool
}

func (c *clusterSet) add(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id != "" {
		c.seen[id] = true
	}
}

// Four or five nodes, three of which are to form a cluster, restart, start late and lose their
// network, and one may lose its disk. They must never form two clusters, and must always form one
// unless a disk was lost.
func TestNeverTwoClusters(t *testing.T) {
	for seed := range uint64(testkit.Cases(150, 3000)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		testkit.Simulate(t, func(t *testing.T) {
			w := newTestNodes(t)
			maxDelayMillis := rng.IntN(300) + 1
			delays := rand.New(rand.NewPCG(seed, 2)) // guarded by w.mu
			w.delay = func() {
				w.mu.Lock()
				delay := time.Duration(delays.IntN(maxDelayMillis)) * time.Millisecond
				w.mu.Unlock()
				time.Sleep(delay)
			}
			formed := clusterSet{seen: map[string]bool{}}
			join := []string{"n0", "n1", "n2", "n3"}
			wipes := rng.IntN(2)
			mayLoseDisk := wipes > 0
			if !mayLoseDisk { // otherwise two lists of founders might share only the lost node
				join = append(join, "n4")
			}
			var all []*runner
			for i, name := range join {
				r := &runner{testNode: w.add(name, fmt.Sprint("i", i), 3 /* expected nodes */, join...)}
				r.setDown(w, rng.IntN(2) == 0) // it starts late
				all = append(all, r)
				r.start(t)
			}
			// Each step restarts a random node, possibly with an empty disk, or changes whether it
			// is reachable.
			for range 20 {
				<-time.After(time.Duration(rng.IntN(200)) * time.Millisecond)
				r := all[rng.IntN(len(all))]
				formed.add(r.bootstrapper.Cluster())
				switch rng.IntN(4) {
				case 0:
					r.stop()
					if wipes > 0 && rng.IntN(3) == 0 {
						wipes--
						formed.add(r.bootstrapper.Cluster())
						w.mu.Lock()
						clear(r.facts)
						r.id.Instance += "-again"
						w.mu.Unlock()
					}
					r.start(t)
				default:
					r.setDown(w, rng.IntN(3) == 0)
				}
			}
			for _, r := range all {
				r.setDown(w, false)
			}
			<-time.After(10 * time.Second)
			for _, r := range all {
				r.stop()
				formed.add(r.bootstrapper.Cluster())
				if r.bootstrapper.Cluster() == "" && !mayLoseDisk {
					t.Errorf("seed %d: %s has no cluster", seed, r.id.Name)
				}
			}
			if len(formed.seen) > 1 {
				t.Errorf("seed %d: more than one cluster was formed: %v", seed, formed.seen)
			}
		})
	}
}
