//go:build e2e

package e2e

import (
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

var (
	greedySeed   = flag.Uint64("greedy.seed", 1, "seed of TestNoCommandExhaustsTheMemory")
	greedyRounds = flag.Int("greedy.rounds", 12, "number of rounds, of three clients each, in TestNoCommandExhaustsTheMemory")
)

// greedyCommands need a lot of CPU time or memory. They contain placeholders: K for a key, B for a
// number of bytes, N for a number of elements, and R for many repetitions of the preceding word.
var greedyCommands = []string{
	"SETRANGE K B x", "SETBIT K B0 1", "BITFIELD K SET u8 #B 1", "APPEND K x", "COPY K K REPLACE", "COPY K K REPLACE", "BITOP XOR K K R",
	"MGET K R", "GET K", "GETSET K x", "LCS K K", "DUMP K", "DIGEST K", "DEL K", "DEL K", "RENAME K K", "SORT K ALPHA STORE K", "SORT K BY x GET K GET # STORE K",
	"SUNIONSTORE K K K", "ZUNIONSTORE K 2 K K", "ZRANGESTORE K K 0 -1", "SRANDMEMBER K -N", "SPOP K N", "LPOP K N", "LRANGE K 0 -1", "HGETALL K",
	"XGROUP CREATE K g 0", "XREADGROUP GROUP g c STREAMS K >", "KEYS *", "ONCE K 9000 GET K",
}

// greedyScripts are scripts with the same placeholders in angle brackets.
var greedyScripts = []string{
	`for i = 1, <N> do redis.call('copy', '<K>', '<K>' .. i) end`,
	`while true do redis.call('copy', '<K>', '<K>', 'replace') end`,
	`return redis.call('set', '<K>', string.rep('x', <B>))`,
	`local t = {} for i = 1, <N> do t[i] = string.rep('x', <N>) .. i end return #t`,
	`local t = {} for i = 1, <B> do t[i] = {i} end return #t`,
	`local t = {} while true do t[#t + 1] = redis.call('get', '<K>') end`,
	`local s = 'x' while true do s = s .. s end`,
	`local t = {ok = string.rep('x', <N>)} for i = 1, 30 do t = {t, t} end return t`,
	`local t = {} for i = 1, <N> do t[i] = coroutine.wrap(function() coroutine.yield() end) t[i]() end`,
	`local function f(...) return 1 + f(...) end return f(string.byte(string.rep('x', 7000), 1, -1))`,
	`for i = 1, <N> do redis.call('rpush', '<K>', string.rep('x', 1000)) end`,
	`for i = 1, <N> do redis.call('sadd', '<K>', 'member' .. i) end`,
	`for i = 1, <N> do redis.call('zadd', '<K>', i, 'member' .. i) end`,
	`for i = 1, <N> do redis.call('hset', '<K>', i, string.rep('x', 100)) end`,
	`for i = 1, <N> do redis.call('xadd', '<K>', '*', 'f', i) end`,
	`for i = 1, <N> do redis.call('set', '<K>' .. i, i) end`,
	`for i = 1, <N> do redis.call('publish', 'c', string.rep('x', <N>)) end`,
	`for i = 1, <N> do redis.call('once', i, 2000, 'getrange', '<K>', 0, 900000) end`,
}

// greedyClient generates random commands from greedyCommands and greedyScripts.
type greedyClient struct{ *rand.Rand }

func (g greedyClient) pick(list []string) string { return list[g.IntN(len(list))] }

// expand replaces a placeholder with a random value. It returns other words unchanged. The
// placeholder may be decorated: #B is a BITFIELD index, -N a negative count, and B0 ten times B.
func (g greedyClient) expand(word string) string {
	switch strings.Trim(word, "#-0") {
	case "K":
		return "k" + strconv.Itoa(g.IntN(6))
	case "B":
		return strings.Replace(word, "B", g.pick([]string{"7000", "1000000", "8000000", "30000000", "70000000", "400000000"}), 1)
	case "N":
		return strings.Replace(word, "N", g.pick([]string{"10", "3000", "40000", "1000000"}), 1)
	}
	return word
}

// command returns a script in one case out of three, and otherwise a plain command.
func (g greedyClient) command() (words []string) {
	if g.IntN(3) == 0 {
		source := g.pick(greedyScripts)
		for _, name := range []string{"K", "B", "N"} {
			for strings.Contains(source, "<"+name+">") {
				source = strings.Replace(source, "<"+name+">", g.expand(name), 1)
			}
		}
		return []string{"EVAL", source, "0"}
	}
	for word := range strings.FieldsSeq(g.pick(greedyCommands)) {
		if word == "R" {
			words = append(words, slices.Repeat(words[len(words)-1:], g.IntN(500))...)
		} else {
			words = append(words, g.expand(word))
		}
	}
	return words
}

// request returns a pipeline, which may be a transaction.
func (g greedyClient) request() (commands [][]string) {
	for range 1 + g.IntN(4) {
		commands = append(commands, g.command())
	}
	if g.IntN(3) == 0 {
		commands = slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
	}
	return commands
}

// TestNoCommandExhaustsTheMemory sends random large commands, scripts, pipelines and transactions
// to three stores that have 400 MB each and no --store-maxmemory. No store may crash, either at
// once or when it replays its log, and all stores must end up with the same data.
func TestNoCommandExhaustsTheMemory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Fatal("only Linux applies ulimit -d to Go's heap")
	}
	ctx, lab := t.Context(), procs.ForTest(t)
	limited := procs.Host{Under: []string{"/bin/sh", "-c", `ulimit -d 400000 && exec "$0" "$@"`}}
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{
		Binary: pingdPath(t), Stores: 3, Hosts: []procs.Host{limited, limited, limited},
		StoreArgs: []string{"--store-budget-steps=5000000"}, // the default would only make the test slower
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	checkAllRunning := func(after any) {
		t.Helper()
		for _, store := range cluster.Stores {
			if !store.Running() {
				log, _ := os.ReadFile(store.LogPath())
				_, crash, _ := strings.Cut(string(log), "fatal error")
				t.Fatalf("%s crashed after %.100q: %.5000s", store.Name(), after, crash)
			}
		}
	}
	g := greedyClient{rand.New(rand.NewPCG(*greedySeed, 0))}
	var refused atomic.Int64
	for range *greedyRounds {
		requests := [][][]string{g.request(), g.request(), g.request()}
		var wg sync.WaitGroup
		for _, request := range requests {
			addr := cluster.Stores[g.IntN(3)].Redis
			wg.Go(func() {
				replies, err := sendPipeline(t, addr, request)
				if err != nil { // a leader change closes connections
					t.Logf("%.100q: %v", request, err)
				}
				// The store aborts a command that exceeds its budget of memory or CPU time with
				// this text.
				refused.Add(int64(strings.Count(replies, "Nothing was changed")))
			})
		}
		wg.Wait()
		checkAllRunning(requests)
	}
	if refused.Load() == 0 {
		t.Error("no command has exceeded its budget")
	}
	for _, store := range cluster.Stores {
		if err := errors.Join(store.Kill(), store.Restart(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	_, err = cluster.WaitHealthy(testkit.Context(t))
	checkAllRunning("a restart")
	if err != nil {
		t.Fatal(err)
	}
	runExpectingStatus(t, 0, "check", "--cluster", "--join="+strings.Join(cluster.RedisAddrs(), ","))
}

// sendPipeline sends commands on a new connection, and returns the errors among their replies.
func sendPipeline(t *testing.T, addr string, commands [][]string) (string, error) {
	conn, err := respclient.Dial(testkit.Context(t), addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	var encoded []byte
	for _, words := range commands {
		encoded = respclient.AppendCommand(encoded, words...)
	}
	if err := errors.Join(conn.SetDeadline(time.Now().Add(testkit.Patience)), conn.Send(encoded)); err != nil {
		return "", err
	}
	var texts strings.Builder
	for range commands {
		reply, err := conn.Read()
		if err != nil {
			return texts.String(), err
		}
		if reply.Kind == '-' {
			texts.WriteString(reply.Text + "\n")
		}
	}
	return texts.String(), nil
}
