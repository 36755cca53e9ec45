package replica

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pingd/kv/engine"
)

// newBudgetCluster forms a cluster of three whose members all know entries with budgets.
func newBudgetCluster(t *testing.T, limit engine.Limit) *cluster {
	c := newCluster(t, 3, nil)
	c.form()
	c.voters(3)
	for _, nd := range c.nodes {
		nd.replica().Engine().SetLimit(limit)
		c.eventually("the versions to be announced", func() bool { return nd.replica().Knows(engine.BudgetLevel) })
	}
	return c
}

// pipeline runs commands by Do or by Start, and returns their replies.
func (nd *node) pipeline(t *testing.T, byStart bool, cmds []engine.Command) (replies []string, err error) {
	done := make(chan struct{})
	q := &Request{Cmds: cmds, Done: func(*Request) { close(done) }}
	if byStart {
		nd.replica().Start(t.Context(), []*Request{q})
		<-done
	} else {
		q.Err = nd.replica().Do(t.Context(), cmds, &q.Replies)
	}
	for i := range q.Replies.Len() {
		replies = append(replies, strings.TrimSuffix(string(q.Replies.At(i)), "\r\n"))
	}
	return replies, q.Err
}

// Pipelines that need many times the budget of an entry run on all nodes at once. Each command runs
// once and in order, and an endless script among them fails alone.
func TestPostponedCommandsRunOnceAndInOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("with the race detector, its scripts take as long as a node waits for an answer")
	}
	t.Parallel()
	c := newBudgetCluster(t, engine.Limit{BudgetSteps: engine.MinSteps})
	const commands, endlessAt = 12, 5
	var wg sync.WaitGroup
	for client := range 6 {
		wg.Go(func() {
			key := fmt.Sprint("n", client)
			cmds := slices.Repeat([]engine.Command{command("EVAL", "for i = 1, 60000 do end return redis.call('incr', KEYS[1])", "1", key)}, commands)
			cmds[endlessAt] = command("EVAL", "while true do redis.call('incr', KEYS[1]) end", "1", key)
			replies, err := c.nodes[client%3].pipeline(t, client >= 3, cmds)
			if err != nil || len(replies) != commands {
				t.Errorf("client %d: %q, %v", client, replies, err)
				return
			}
			if !strings.HasPrefix(replies[endlessAt], "-ERR script exceeds the limit of steps") {
				t.Errorf("client %d: the endless script gets %q", client, replies[endlessAt])
			}
			for i, reply := range slices.Delete(replies, endlessAt, endlessAt+1) {
				if reply != ":"+strconv.Itoa(i+1) {
					t.Errorf("client %d: reply %d is %q", client, i, reply)
				}
			}
		})
	}
	wg.Wait()
	c.sameDigest()
}

// As in Redis, the command that crosses the limit runs, and those after it in the pipeline do not.
func TestMemoryIsCheckedBeforeEachCommand(t *testing.T) {
	t.Parallel()
	c := newBudgetCluster(t, engine.Limit{Bytes: 1 << 20})
	const oom = "-" + engine.OutOfMemory
	half := strings.Repeat("x", 600_000)
	for _, nd := range c.nodes {
		for _, byStart := range []bool{false, true} {
			for _, p := range []struct {
				cmds []engine.Command
				want []string
			}{
				{
					[]engine.Command{command("SETBIT", "a", "40000000", "1"), command("SETBIT", "b", "40000000", "1"), command("SET", "c", "1")},
					[]string{":0", oom, oom},
				},
				{
					[]engine.Command{command("SET", "c", "1"), command("DEL", "a", "b", "c"), command("SET", "c", "1")},
					[]string{oom, ":1", "+OK"},
				},
				{
					[]engine.Command{command("SET", "a", half), command("SET", "b", half), command("SET", "d", half), command("DEL", "a", "b", "c", "d")},
					[]string{"+OK", "+OK", oom, ":3"},
				},
			} {
				if got, err := nd.pipeline(t, byStart, p.cmds); err != nil || !slices.Equal(got, p.want) {
					t.Fatalf("%s, by Start %v: %q, %v; want %q", nd.name, byStart, got, err, p.want)
				}
			}
		}
	}
	c.sameDigest()
}

// A command that the leader could afford must not kill a smaller follower.
func TestSmallestMemberDecidesTheBudget(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(cfg *Config) { cfg.Memory = 64 << 30 })
	small := c.nodes[2]
	small.cfg = func(cfg *Config) { cfg.Memory = 100 << 20 }
	c.form()
	c.voters(3)
	c.eventually("a large node to lead with the budget of the small one", func() bool {
		leader := c.leader()
		if leader == small {
			_ = leader.replica().Transfer(t.Context(), "")
			return false
		}
		leader.must("SET", "k", "v")
		return leader.replica().Engine().Budget().Bytes < 20<<20
	})
	if reply := c.nodes[0].must("SETRANGE", "k", "50000000", "x"); !strings.Contains(reply, "--store-budget-memory") {
		t.Errorf("got %q", reply)
	}
}
