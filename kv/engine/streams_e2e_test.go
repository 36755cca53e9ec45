//go:build e2e

package engine

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// These match the absolute times and the idle times in the replies to stream commands.
var (
	unixTimes = regexp.MustCompile(`:1\d{12}\r`)
	idleTimes = regexp.MustCompile(`(idle\r\n|\$\d+\r\n(?:alice|bob|carol)\r\n):\d+`)
)

// idleAndCount matches the idle time and delivery count that follow each entry in a reply of
// XREADGROUP with CLAIM.
var idleAndCount = regexp.MustCompile(`:\d+\r\n(:\d+\r\n)`)

// withoutTimes removes the times from the reply to a stream command, because the two servers ran it
// at different moments.
func withoutTimes(reply string) string {
	return idleTimes.ReplaceAllString(unixTimes.ReplaceAllString(reply, "time"), "$1")
}

// A stream with groups can be copied between a real Redis and the engine, in both directions.
func TestStreamsMoveToRedisAndBack(t *testing.T) {
	skipIfShort(t)
	server := startRedis(t)
	now := time.Now().UnixMilli()
	e := New(Options{})
	for i := range 250 {
		server.do(t, "XADD", "s", strconv.Itoa(i+1)+"-0", "field", strconv.Itoa(i), "text", strings.Repeat("x", i*i/2))
	}
	for _, line := range []string{
		"XDEL s 7 250", "XADD s 300-1 other names", "XGROUP CREATE s all 0", "XGROUP CREATE s late $", "XREADGROUP GROUP all alice COUNT 20 STREAMS s >",
		"XREADGROUP GROUP all bob COUNT 3 STREAMS s >", "XACK s all 1 2 3", "XCLAIM s all carol 0 5 9", "XGROUP CREATE empty g $ MKSTREAM",
	} {
		if got := server.do(t, strings.Fields(line)...); got[0] == '-' {
			t.Fatalf("%s: %s", line, got)
		}
	}
	nodes := regexp.MustCompile(`nodes\r\n:\d+|keys\r\n:\d+`) // these depend on the memory layout
	expectSame := func(where, got, want string) {
		t.Helper()
		got, want = nodes.ReplaceAllString(got, ""), nodes.ReplaceAllString(want, "")
		at := 0
		for at < len(got) && at < len(want) && got[at] == want[at] {
			at++
		}
		if got != want {
			t.Errorf("restored %s: %.80q, want %.80q at %d", where, got[at:], want[at:], at)
		}
	}
	for _, key := range []string{"s", "empty"} {
		read := []string{"XINFO", "STREAM", key, "FULL", "COUNT", "0"}
		want := server.do(t, read...)
		if got := applyAtMillis(e, now, "RESTORE", key, "0", bulkOf(t, server.do(t, "DUMP", key))); got != "+OK\r\n" {
			t.Fatalf("RESTORE of Redis's dump: %s", got)
		}
		expectSame("in the engine", applyAtMillis(e, now, read...), want)
		server.do(t, "DEL", key)
		if got := server.do(t, "RESTORE", key, "0", bulkOf(t, applyAtMillis(e, now, "DUMP", key))); got != "+OK\r\n" {
			t.Fatalf("RESTORE of our dump: %s", got)
		}
		expectSame("in Redis", server.do(t, read...), want)
	}
}
