//go:build e2e

package engine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/kv/engine/keyspace"
)

// Redis and the engine can read each other's dumps, and get the same value.
func TestDumpAndRestoreWithRedis(t *testing.T) {
	redis := startRedis(t)
	now := time.Now().UnixMilli()
	for name, set := range encodingSamples() {
		e := New(Options{})
		redis.do(t, "FLUSHALL")
		redis.do(t, set...)
		read := []string{"GET", "k"}
		switch set[0] {
		case "HSET":
			read = []string{"HGETALL", "k"}
		case "RPUSH":
			read = []string{"LRANGE", "k", "0", "-1"}
		case "SADD":
			read = []string{"SMEMBERS", "k"}
		case "ZADD":
			read = []string{"ZRANGE", "k", "0", "-1", "WITHSCORES"}
		}
		want := normalizeReply(read, redis.do(t, read...))

		dump := bulkOf(t, redis.do(t, "DUMP", "k"))
		if got := applyAtMillis(e, now, "RESTORE", "k", "0", dump); got != "+OK\r\n" {
			t.Errorf("%s: RESTORE of Redis's dump: %s", name, got)
			continue
		}
		if got := normalizeReply(read, applyAtMillis(e, now, read...)); got != want {
			t.Errorf("%s: restored in the engine: %.80q, want %.80q", name, got, want)
		}
		redis.do(t, "DEL", "k")
		if got := redis.do(t, "RESTORE", "k", "0", bulkOf(t, applyAtMillis(e, now, "DUMP", "k"))); got != "+OK\r\n" {
			t.Errorf("%s: RESTORE of our dump: %s", name, got)
			continue
		}
		if got := normalizeReply(read, redis.do(t, read...)); got != want {
			t.Errorf("%s: restored in Redis: %.80q, want %.80q", name, got, want)
		}
		// A dump ends with a version of 2 bytes and a checksum of 8 bytes. Damage the value and
		// each of these.
		for _, at := range []int{0, 1, len(dump) / 2, len(dump) - 9, len(dump) - 1} {
			bad := []byte(dump)
			bad[at] ^= 0x10
			if got := applyAtMillis(e, now, "RESTORE", "bad", "0", string(bad)); got != "-ERR DUMP payload version or checksum are wrong\r\n" {
				t.Errorf("%s: a flipped bit at %d: %q", name, at, got)
			}
		}
	}
}

// The digest of any data equals Redis's digest, so that a copy can be compared with its original.
func TestDigestOfRedis(t *testing.T) {
	redis := startRedis(t)
	if got := redis.do(t, "DEBUG", "DIGEST"); got != "+"+strings.Repeat("0", 40)+"\r\n" {
		t.Fatalf("DEBUG DIGEST of an empty server: %s", got)
	}
	e := New(Options{})
	now := time.Now().UnixMilli()
	n := 0
	// Create each sample under its own key, give two of three keys an expiry time, and add an entry
	// to a stream.
	for _, set := range encodingSamples() {
		n++
		for _, line := range [][]string{
			append([]string{set[0], fmt.Sprint("k", n)}, set[2:]...),
			{"EXPIRE", fmt.Sprint("k", n), fmt.Sprint(n % 3 * 1000)},
			{"XADD", "stream", fmt.Sprintf("%d-1", n), "f", "v", "g", fmt.Sprint(n)},
		} {
			if line[0] != "EXPIRE" || n%3 > 0 {
				redis.do(t, line...)
				applyAtMillis(e, now, line...)
			}
		}
	}
	redis.do(t, "MOVE", "k1", "3")
	applyAtMillis(e, now, "MOVE", "k1", "3")
	applyAtMillis(e, now, "SET", "/pingd/own", "v") // a system key, which the digest ignores

	var sum DatasetDigest
	var state bytes.Buffer
	snapshot := e.Snapshot()
	defer snapshot.Close()
	if _, err := snapshot.WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	if _, err := keyspace.Walk(&state, func(k keyspace.Stored) error { sum.Add(k, now); return nil }); err != nil {
		t.Fatal(err)
	}
	if got := redis.do(t, "DEBUG", "DIGEST"); got != "+"+sum.String()+"\r\n" {
		t.Errorf("the digest is %s, Redis has %s", sum, got)
	}
	for _, key := range []string{"k2", "k3", "k4", "k5", "stream"} {
		d, err := DigestOfDump([]byte(bulkOf(t, applyAtMillis(e, now, "DUMP", key))), applyAtMillis(e, now, "PTTL", key) != ":-1\r\n")
		if got := redis.do(t, "DEBUG", "DIGEST-VALUE", key); err != nil || got != "*1\r\n+"+d.String()+"\r\n" {
			t.Errorf("%s: %s, %v, Redis has %s", key, d, err, got)
		}
	}
}
