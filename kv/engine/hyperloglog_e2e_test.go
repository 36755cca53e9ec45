//go:build e2e

package engine

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// hyperloglogCommand returns a random HyperLogLog command for TestLikeRedis, most often PFADD with
// up to 64 elements.
func (g generator) hyperloglogCommand() []string {
	key := func() string { return g.pick("h1", "h2", "h3", "h4") }
	switch g.Intn(20) {
	case 0:
		return []string{"PFMERGE", key(), key(), key()}
	case 1:
		return []string{"PFCOUNT", key(), key(), key()}
	case 2:
		return []string{"DEL", key()}
	case 3:
		return g.pickWords("SET h1 text", "PFMERGE h5", "PFMERGE h5 h1", "PFADD h6", "PFDEBUG TODENSE h3", "PFDEBUG foo h1", "PFDEBUG ENCODING none", "TYPE h1")
	case 4, 5, 6, 7:
		return []string{"PFCOUNT", key()}
	}
	words := []string{"PFADD", key()}
	for range 1 << g.Intn(7) {
		words = append(words, g.pick("element", "e", "eight888")+strconv.Itoa(g.Intn(100_000)))
	}
	return words
}

// pickWords picks one of the command lines and splits it into words.
func (g generator) pickWords(lines ...string) []string { return strings.Fields(g.pick(lines...)) }

// A HyperLogLog is a string. It can be copied to Redis and back in both encodings, and both sides
// can keep counting.
func TestHyperloglogMovesToRedisAndBack(t *testing.T) {
	server := startRedis(t)
	e := New(Options{})
	for _, n := range []int{0, 1, 500, 20_000} {
		key, words := fmt.Sprint("h", n), []string{"PFADD", fmt.Sprint("h", n)}
		for i := range n {
			words = append(words, fmt.Sprint("element", i))
		}
		server.do(t, words...)
		want := server.do(t, "PFCOUNT", key)
		applyAtMillis(e, 1, "RESTORE", key, "0", bulkOf(t, server.do(t, "DUMP", key)))
		if got := applyAtMillis(e, 1, "PFCOUNT", key); got != want {
			t.Errorf("%d elements: the engine counts %q, want %q", n, got, want)
		}
		applyAtMillis(e, 1, "PFADD", key, "more", "and more")
		server.do(t, "PFADD", key, "more", "and more")
		want = server.do(t, "PFCOUNT", key)
		server.do(t, "RESTORE", key, "0", bulkOf(t, applyAtMillis(e, 1, "DUMP", key)), "REPLACE")
		if got := server.do(t, "PFCOUNT", key); got != want {
			t.Errorf("%d elements: Redis counts %q, want %q", n, got, want)
		}
	}
}
