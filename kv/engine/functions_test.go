package engine

import (
	"bytes"
	"testing"
)

// TestFunctionsKeepNothing checks that each call sees the shared variables as the library
// initialized them. That must hold both on a node that has run the function often and on a node
// that was just restored from a snapshot.
func TestFunctionsKeepNothing(t *testing.T) {
	e := New(Options{})
	load := func(body string) {
		t.Helper()
		if got := applyAtMillis(e, 1000, "FUNCTION", "LOAD", "REPLACE", "#!lua name=l\n"+body); got != "$1\r\nl\r\n" {
			t.Fatal(got)
		}
	}
	// Each library changes its shared state in a different way. f returns 1 only if it sees the
	// initial state. Only the last library has a function g, which changes the state that f reads.
	for _, body := range []string{
		"local n = 0 redis.register_function('f', function() n = n + 1 return n end)",
		"local t = {n=0} redis.register_function('f', function() t.n = t.n + 1 return t.n end)",
		"local t = {{}} redis.register_function('f', function() table.insert(t[1], 'x') return #t[1] end)",
		"local t = {1, 1} redis.register_function('f', function() table.remove(t) return #t end)",
		"local t = {2, 1} redis.register_function('f', function() local x = t[1] table.sort(t) return x - 1 end)",
		"local t = {} redis.register_function('f', function() if getmetatable(t) then return 2 end setmetatable(t, {}) return 1 end)",
		"local n = 0 local function up() n = n + 1 end redis.register_function('f', function() pcall(function() up() error('x') end) return n end)",
		"local t = {} local k = {[t]={}} redis.register_function('f', function() rawset(k[t], #k[t] + 1, 1) return #k[t] end)",
		"local t = {n=0} redis.register_function('f', function() return t.n + 1 end) redis.register_function('g', function() t.n = 1 end)",
	} {
		load(body)
		for range 3 {
			if got := applyAtMillis(e, 1000, "FCALL", "f", "0"); got != ":1\r\n" {
				t.Errorf("%s: %q", body, got)
			}
			applyAtMillis(e, 1000, "FCALL", "g", "0")
		}
	}

	load("local n = 0 redis.register_function{function_name='f', callback=function(k) n = n + 1 return redis.call('INCRBY', k[1], n) end, description='counts'}")
	var snapshot bytes.Buffer
	snap := e.Snapshot()
	defer snap.Close()
	if _, err := snap.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	other := New(Options{})
	if err := other.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	if other.Digest() != e.Digest() {
		t.Error("the restored state differs")
	}
	for _, words := range [][]string{{"FCALL", "f", "1", "k"}, {"FCALL", "f", "1", "k"}, {"FUNCTION", "LIST", "WITHCODE"}} {
		if a, b := applyAtMillis(e, 2000, words...), applyAtMillis(other, 2000, words...); a != b || a[0] == '-' {
			t.Errorf("%s: %q, after a restore %q", words, a, b)
		}
	}
	if other.Digest() != e.Digest() {
		t.Error("replicas differ")
	}
	if libraries, functions := other.Functions(); libraries != 1 || functions != 1 {
		t.Errorf("%d libraries, %d functions", libraries, functions)
	}
}
