package engine

import (
	"bytes"
	"math/rand"
	"slices"
	"strconv"
	"testing"

	"pingd/integration/testkit"
)

// readInScripts are templates for generator.command, separated by | or a newline. Their replies
// could reveal how a value is laid out in memory, or the history of a node, and a script may store
// them.
const readInScripts = `MEMORY USAGE l1|MEMORY USAGE s1|MEMORY USAGE z1|MEMORY USAGE ha|MEMORY USAGE a|SCAN 0 COUNT 3|RANDOMKEY|DBSIZE|HSCAN ha 0 COUNT 5|SSCAN s1 0 COUNT 5|ZSCAN z1 0 COUNT 4
HRANDFIELD ha|HRANDFIELD ha -5 WITHVALUES|SRANDMEMBER s1|SRANDMEMBER s1 -4|SRANDMEMBER s1 3|SPOP s1|SPOP s1 2|ZRANDMEMBER z1|ZRANDMEMBER z1 3|DUMP l1|DUMP s1|DUMP z1|DUMP ha
PINGD.VERSION a|PINGD.REMOVED a|PINGD.SIZES|OBJECT IDLETIME a|OBJECT FREQ a|OBJECT REFCOUNT a|PTTL a|TIME|APPEND k v|INCRBYFLOAT k v`

// bulkAddCommand returns a command that adds many elements to a container.
func (g generator) bulkAddCommand() []string {
	key := g.pick("l1", "s1", "z1", "ha")
	words := []string{map[byte]string{'l': "RPUSH", 's': "SADD", 'z': "ZADD", 'h': "HSET"}[key[0]], key}
	for range 1 + g.Intn(200) {
		if key[0] == 'z' {
			words = append(words, strconv.Itoa(g.Intn(100)))
		}
		words = append(words, g.pick("", "", "w")+strconv.Itoa(g.Intn(100_000)-50_000))
		if key[0] == 'h' {
			words = append(words, "v")
		}
	}
	return words
}

// TestScriptsAgreeAfterRestore runs scripts on two engines, one of which restarts from snapshots of
// the other. A script may store the reply of a command, so that reply must not depend on the
// history of the engine or of a value.
func TestScriptsAgreeAfterRestore(t *testing.T) {
	// The script runs the command in its arguments, and returns the reply as text.
	const source = `local r = redis.pcall(unpack(ARGV)) return type(r) == 'table' and cjson.encode(r) or tostring(r)`
	g := generator{rand.New(rand.NewSource(1))}
	list := slices.Concat(templates, containerTemplates)
	a, b := New(Options{}), New(Options{})
	now := int64(1_000_000)
	for step := range testkit.Cases(100, 1000) {
		now += int64(g.Intn(300))
		cmds := []Command{{Proto: 2, Args: args(g.bulkAddCommand()...)}}
		for range 30 {
			words := g.command(list)
			if g.Intn(2) == 0 {
				words = g.command([]string{readInScripts})
			}
			if (words[0] == "FLUSHALL" || words[0] == "FLUSHDB" || words[0] == "SWAPDB") && g.Intn(10) > 0 {
				continue
			}
			cmds = append(cmds, Command{Proto: 2, Args: args(append([]string{"EVAL", source, "0"}, words...)...)})
		}
		stamp := Stamp{UnixMilli: now, Seed: g.Uint64()}
		var ra, rb Replies
		a.Apply(stamp, cmds, &ra)
		b.Apply(stamp, cmds, &rb)
		for i := range cmds {
			if x, y := ra.At(i), rb.At(i); !bytes.Equal(x, y) {
				t.Fatalf("step %d: %.300q: %.300q on the original, %.300q on the restored engine", step, cmds[i].Args[3:], x, y)
			}
		}
		if step%5 == 0 {
			b = New(Options{})
			restoreFrom(t, b, a)
		}
	}
	if a.Digest() != b.Digest() {
		t.Error("states differ")
	}
}

// TestEmptyStringsAfterRestore changes strings that have become empty or have grown by zero bytes,
// both on the original engine and on an engine that was restored from a snapshot.
func TestEmptyStringsAfterRestore(t *testing.T) {
	for _, create := range [][]string{{"SET", "k", ""}, {"APPEND", "k", ""}} {
		for _, change := range [][]string{{"INCRBYFLOAT", "k", "1"}, {"INCR", "k"}, {"APPEND", "k", ""}, {"SETRANGE", "k", "0", ""}} {
			a, b := New(Options{}), New(Options{})
			applyAtMillis(a, 1, create...)
			applyAtMillis(a, 1, "APPEND", "k", "")
			restoreFrom(t, b, a)
			if x, y := applyAtMillis(a, 1, change...), applyAtMillis(b, 1, change...); x != y || a.Digest() != b.Digest() {
				t.Errorf("%q after %q: %q, from a snapshot %q", change, create, x, y)
			}
		}
	}
}
