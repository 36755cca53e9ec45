package replica

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// newBudgetCluster forms a cluster of three whose members all support entries with budgets.
func newBudgetCluster(t *testing.T, limit engine.Limit) *cluster {
	c := newCluster(t, 3, nil)
	c.form()
	c.awaitVoters(3)
	for _, nd := range c.nodes {
		nd.replica().Engine().SetLimit(limit)
		testkit.Eventually(t, "the versions to be announced", func() bool { return nd.replica().Knows(engine.BudgetLevel) })
	}
	return c
}

// pipeline runs commands through Do, or through Start if byStart is set, and returns their replies.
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

// Pipelines that need many times the budget of an entry run on several nodes at once. Each command runs
// once and in order, and an endless script among them fails alone.
func TestPostponedCommandsRunOnceAndInOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("its scripts compute for long under the race detector")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newBudgetCluster(t, engine.Limit{BudgetSteps: engine.MinSteps})
		const commands, endlessAt = 12, 5
		leader := c.leader()
		nodes := append([]*node{leader}, c.others(leader)...)
		var wg sync.WaitGroup
		for client := range testkit.Cases(2, 6) {
			wg.Go(func() {
				key := fmt.Sprint("n", client)
				cmds := slices.Repeat([]engine.Command{command("EVAL", "for i = 1, 60000 do end return redis.call('incr', KEYS[1])", "1", key)}, commands)
				cmds[endlessAt] = command("EVAL", "while true do redis.call('incr', KEYS[1]) end", "1", key)
				replies, err := nodes[client%3].pipeline(t, client%2 == 1 /* byStart */, cmds)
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
		c.awaitSameData()
	})
}

// As in Redis, the command that crosses the memory limit runs, and the later commands of the
// pipeline do not.
func TestMemoryIsCheckedBeforeEachCommand(t *testing.T) {
	if testing.Short() {
		t.Skip("copies many megabytes")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newBudgetCluster(t, engine.Limit{Bytes: 1 << 20})
		const oom = "-" + engine.OutOfMemory
		// Two values of this size exceed the limit, and so does one bitmap of 10,000,000 bits. Each
		// pipeline below continues with the data that the one before has left.
		half := strings.Repeat("x", 600_000)
		for _, nd := range c.nodes {
			for _, byStart := range []bool{false, true} {
				for _, p := range []struct {
					cmds []engine.Command
					want []string
				}{
					{
						[]engine.Command{command("SETBIT", "a", "10000000", "1"), command("SETBIT", "b", "10000000", "1"), command("SET", "c", "1")},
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
		c.awaitSameData()
	})
}

// A command that the leader could afford must not kill a follower with less memory. The follower
// has 100 MiB, so a SETRANGE that allocates 50 MB has to be refused.
func TestSmallestMemberDecidesTheBudget(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Memory = 64 << 30 })
		small := c.nodes[2]
		small.cfg = func(cfg *Config) { cfg.Memory = 100 << 20 }
		c.form()
		c.awaitVoters(3)
		leader := c.nodes[0]
		c.transferTo(leader)
		time.Sleep(capacityInterval)
		leader.mustDo("SET", "k", "v")
		if budget := leader.replica().Engine().Budget(); budget.Bytes >= 20<<20 {
			t.Errorf("the leader's budget is %+v, which is too large for the smallest member", budget)
		}
		if reply := c.nodes[0].mustDo("SETRANGE", "k", "50000000", "x"); !strings.Contains(reply, "--store-budget-memory") {
			t.Errorf("SETRANGE = %q, want an error that names --store-budget-memory", reply)
		}
	})
}
