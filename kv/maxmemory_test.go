package kv

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// info returns a field of INFO.
func (c *connection) info(name string) int64 {
	c.t.Helper()
	size, _ := strconv.Atoi(strings.TrimPrefix(c.ask("INFO"), "$"))
	text := make([]byte, size+2)
	if _, err := io.ReadFull(c.reader, text); err != nil {
		c.t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "\r\n"+name+":")
	value, _, _ := strings.Cut(after, "\r\n")
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		c.t.Fatalf("%s: %v", name, err)
	}
	return n
}

// The configured limit applies from the start, and CONFIG SET changes it immediately.
func TestMaxMemory(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cfg := singleNodeConfig(t, t.TempDir())
		cfg.MaxMemory = engine.Limit{Bytes: 100_000}
		cfg.KeepPrefix = "/mine/" // never evicted
		n, _ := startNode(t, cfg)
		c := dial(t, n)
		value := strings.Repeat("x", 1000)
		c.ask("SET /mine/a " + value)
		// Without an eviction policy, writes are refused after about 100 values of 1000 bytes.
		set := 0
		for ; set < 1000; set++ {
			if got := c.ask(fmt.Sprintf("SET key:%d %s", set, value)); got != "+OK" {
				if got != "-OOM command not allowed when used memory > 'maxmemory'." {
					t.Fatal(got)
				}
				break
			}
		}
		if set < 80 || set > 100 || c.info("used_memory") < 100_000 || c.info("maxmemory") != 100_000 {
			t.Errorf("refused after %d writes, with %d bytes in use", set, c.info("used_memory"))
		}
		time.Sleep(time.Minute) // the keys so far become the least recently used ones
		if got := c.ask("CONFIG SET maxmemory-policy allkeys-lru maxmemory 50000"); got != "+OK" {
			t.Fatal(got)
		}
		for i := range 100 {
			if got := c.ask(fmt.Sprintf("SET next:%d %s", i, value)); got != "+OK" {
				t.Fatal(got)
			}
			if used := c.info("used_memory"); used > 50_000 {
				t.Fatalf("%d bytes in use after write %d", used, i)
			}
		}
		if got := c.info("evicted_keys"); got < int64(set) {
			t.Errorf("%d keys evicted", got)
		}
		if got := c.ask("EXISTS /mine/a next:99"); got != ":2" {
			t.Errorf("%s of the protected key and the newest key are left, want :2", got)
		}
		// Eviction compares a sample of the keys, so any single old key may survive.
		left := 0
		for i := range set {
			if c.ask(fmt.Sprintf("EXISTS key:%d", i)) != ":0" {
				left++
			}
		}
		if left > 3 {
			t.Errorf("%d of the %d old keys are left", left, set)
		}
	})
}
