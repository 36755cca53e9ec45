//go:build e2e

package engine

import "testing"

// TestSortLikeRedis covers the cases that random commands cannot compare. Redis changes the
// encoding of a sorted set when it sorts it, and does not define the order of elements with equal
// weight.
func TestSortLikeRedis(t *testing.T) {
	server := startRedis(t)
	e := New(Options{})
	for _, words := range [][]string{
		{"ZADD", "z", "3", "a", "2", "b", "1", "c"},
		{"SORT", "z", "ALPHA"},
		{"SORT", "z", "BY", "nosort"},
		{"SORT", "z", "BY", "nosort", "DESC"},
		{"SORT", "z", "BY", "nosort", "DESC", "LIMIT", "1", "1"},
		{"SORT", "z"},
		{"RPUSH", "l", "1", "2", "3", "4"},
		{"SORT", "l"},
		{"SORT", "l", "DESC", "LIMIT", "0", "2"},
		{"RPUSH", "float", "1.5", "-3", "1e2", "0x10"},
		{"SORT", "float"},
		{"RPUSH", "text", "a"},
		{"SORT", "text"},
		{"MSET", "v1", "3", "v2", "1"},
		{"HSET", "h3", "f", "7"},
		{"SORT", "l", "BY", "v*"},
		{"SORT", "l", "BY", "h*->f", "DESC"},
		{"SORT", "l", "BY", "v*", "STORE", "to"},
		{"MSET", "w1", "d", "w2", "c", "w3", "b"},
		{"SORT", "l", "BY", "w*", "ALPHA"},
		{"SORT", "l", "BY", "w*", "ALPHA", "DESC"},
		{"SORT", "l", "BY", "w*", "ALPHA", "GET", "#", "GET", "w*", "STORE", "to"},
		{"LRANGE", "to", "0", "-1"},
		{"SADD", "s", "3", "x", "1"},
		{"SORT", "s", "BY", "nosort", "STORE", "to"},
		{"LRANGE", "to", "0", "-1"},
		{"SORT", "none", "STORE", "to"},
		{"EXISTS", "to"},
	} {
		got := applyAtMillis(e, 1000, words...)
		if want := server.do(t, words...); got != want {
			t.Errorf("%q: got %q, want %q", words, got, want)
		}
	}
}
