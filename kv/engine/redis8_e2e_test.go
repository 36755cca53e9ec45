//go:build e2e

package engine

import (
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// redis8StringTemplates are string commands that Redis 8 introduced, separated by | or a newline.
// The words in braces are placeholders for random arguments.
var redis8StringTemplates = strings.Split(strings.TrimSpace(`
SET {key} {val}|SET {key} {val}|SET {key} {val} {if} {val}|SET {key} {val} {if} {val}|SET {key} {val} {if} {digest}|SET {key} {val} {equal} {val} GET|SET {key} {val} GET {equal} {val}|SET {key} {val} {if} {val} {expiry} {at}|SET {key} {val} {option} {equal} {val}|SET {key} {val} {equal} {val} {option}|SET {key} {val} {if} {val} {if} {val}|SET {key} {val} {if}|GET {key}|GET {key}|TTL {key}
DELEX {key}|DELEX {key} {if} {val}|DELEX {key} {if} {val}|DELEX {key} {if} {digest}|DELEX {key} foo 1|DELEX {key} {if}|DELEX {key} {if} {val} x|DIGEST {key}|DIGEST {key}|RPUSH {key} a|TYPE {key}|DEL {key}
MSETEX 2 {key} {val} {key} {val}|MSETEX 1 {key} {val} {option}|MSETEX 1 {key} {val} {expiry} {at}|MSETEX 2 {key} {val} {key} {val} {option} {expiry} {at}|MSETEX 1 {key} {val} {expiry} {at} {option}|MSETEX {n} {key} {val} {key} {val}|MSETEX 1 {key} {val} {expiry}|MSETEX 1 {key} {val} {if} 1
INCREX {key}|INCREX {key} {by} {number}|INCREX {key} {by} {number}|INCREX {key} {by} {number} {step}|INCREX {key} {by} {number} {step} {step}|INCREX {key} {by} {number} {step} {step} {step}|INCREX {key} {by} {number} {expiry} {at} {step}|INCREX {key} {expiry} {at} ENX|INCREX {key} {step} {expiry} {at}|SET {key} {number}|SET {key} {number} EX 1000
`), "\n")

func (g generator) redis8StringCommand() []string {
	var all []string
	for _, w := range strings.Fields(g.pick(strings.Split(g.pick(redis8StringTemplates...), "|")...)) {
		switch w {
		case "{key}":
			w = g.pick("a", "b", "c", "d")
		case "{val}":
			w = g.pick("1", "2", "3", "hello", strings.Repeat("long", 100))
		case "{if}":
			w = g.pick("IFEQ", "IFNE", "IFDEQ", "IFDNE", "ifeq")
		case "{equal}": // Redis replies twice to SET with GET and a wrong digest
			w = g.pick("IFEQ", "IFNE")
		case "{digest}":
			w = g.pick(string(digestOf([]byte("1"))), strings.ToUpper(string(digestOf([]byte("2")))), string(digestOf([]byte("hello"))), "0000000000000000", "12", "x")
		case "{option}":
			w = g.pick("NX", "XX", "GET", "KEEPTTL", "PERSIST", "foo")
		case "{expiry}":
			w = g.pick("EX", "PX", "EXAT", "PXAT")
		case "{at}":
			w = g.expiryTime()
		case "{n}":
			w = g.pick("0", "1", "2", "3", "-1", "x", "2147483648")
		case "{by}":
			w = g.pick("BYINT", "BYINT", "BYFLOAT")
		case "{number}":
			w = g.pick("0", "1", "-1", "7", "-20", "0.5", "-2.25", "9223372036854775807", "-9223372036854775808", "inf", "x", "1e3", "0.1")
		case "{step}":
			all = append(all, g.pick("SATURATE", "SATURATE", "LBOUND", "UBOUND", "ENX", "PERSIST"))
			if !strings.HasSuffix(all[len(all)-1], "BOUND") {
				continue
			}
			w = g.pick("0", "-10", "10", "30", "5.5", "-inf", "x", "9223372036854775807")
		}
		all = append(all, w)
	}
	return all
}

// redis8OptionTemplates use the options that bitmaps and sorted sets have gained since Redis 7.0.
var redis8OptionTemplates = strings.Split(strings.TrimSpace(`
BITOP {operation} {string} {string}|BITOP {operation} {string} {string} {string}|BITOP {operation} {string} {string} {string} {string}|BITOP {operation} {string} {string} {string} {set}|GET {string}|GET {string}|SET {string} {val}|SET {string} {val}|DEL {string}
ZADD {set} {n} a {n} b|ZADD {set} 1 c|ZREM {set} a|ZRANK {set} {member} WITHSCORE|ZREVRANK {set} {member} WITHSCORE|ZRANK {set} {member}|ZRANK {set} {member} WITHSCORES|ZRANK {set} {member} WITHSCORE 1
ZUNION 2 {set} {set} AGGREGATE COUNT WITHSCORES|ZINTER 2 {set} {set} WEIGHTS 2 0.5 AGGREGATE COUNT WITHSCORES|ZUNIONSTORE {set} 2 {set} {set} AGGREGATE COUNT|ZINTERSTORE {set} 2 {set} {set} AGGREGATE COUNT AGGREGATE SUM|ZRANGE {set} 0 -1 WITHSCORES
`), "\n")

func (g generator) redis8OptionCommand() []string {
	words := strings.Fields(g.pick(strings.Split(g.pick(redis8OptionTemplates...), "|")...))
	for i, w := range words {
		switch w {
		case "{operation}":
			words[i] = g.pick("DIFF", "DIFF1", "ANDOR", "ONE", "one", "XOR", "NOT", "foo")
		case "{string}":
			words[i] = g.pick("a", "b", "c", "d")
		case "{set}":
			words[i] = g.pick("za", "zb", "zc")
		case "{member}":
			words[i] = g.pick("a", "b", "c", "d")
		case "{val}":
			words[i] = g.val()
		case "{n}":
			words[i] = g.pick("1", "2", "-3", "1.5")
		}
	}
	return words
}

// valkeyTemplates are commands and options that only Valkey 9 has.
var valkeyTemplates = strings.Split(strings.TrimSpace(`
GEOADD {key} {place} {member}|GEOADD {key} {place} {member} {place} {member} {place} {member}|ZREM {key} {member}
GEOSEARCH {key} BYPOLYGON 3 {near} {near} {near} ASC|GEOSEARCH {key} BYPOLYGON 4 {near} {near} {near} {near} ASC {with}|GEOSEARCH {key} BYPOLYGON 5 {near} {near} {near} {near} {near} DESC COUNT {n} {with}|GEOSEARCH {key} BYPOLYGON {n} {near} {near} {near} ASC
GEOSEARCH {key} FROMLONLAT {place} BYPOLYGON 3 {near} {near} {near}|GEOSEARCH {key} BYPOLYGON 3 {near} {near} {near} BYRADIUS 1 km|GEOSEARCH {key} BYPOLYGON 3 {near} {near} {near} FROMLONLAT {place}|GEOSEARCHSTORE out {key} BYPOLYGON 3 {near} {near} {near}|ZRANGE out 0 -1
HSETEX h NX EX 100 FIELDS 1 a {n}|HSETEX h XX FIELDS 1 b {n}|HSETEX h XX FNX FIELDS 1 c {n}|HSETEX s NX FIELDS 1 c {n}|HGETALL h|DEL h
SET s {n}|DELIFEQ s {n}|DELIFEQ {key} {n}|GET s|ZSCAN {key} 0 NOSCORES COUNT 1000
`), "\n")

// TestLikeRedis8 sends the same random commands to the engine and to a real Redis 8, and compares
// the replies. It covers the commands and options that came after Redis 7.0. divisor reduces the
// number of commands of a group.
func TestLikeRedis8(t *testing.T) {
	skipIfShort(t)
	compareGroupsWithRedis(t, startRedis8(t), redis8Level, []commandGroup{
		{name: "strings", divisor: 2, next: generator.redis8StringCommand},
		{name: "streams", divisor: 2, next: generator.redis8StreamCommand},
		{name: "options", divisor: 5, next: generator.redis8OptionCommand},
	})
}

// startRedis8 starts a Redis 8.8 or later.
func startRedis8(t *testing.T) *redisConn {
	t.Helper()
	return startServer(t, testkit.Need(t, "redis8-server", "Redis 8.8 or later under that name"))
}

// TestLikeValkey is TestLikeRedis for valkeyTemplates.
func TestLikeValkey(t *testing.T) {
	bin := testkit.Need(t, "valkey-server", "Valkey 9")
	compareWithRedis(t, startServer(t, bin), Stamp{Seed: 1, Level: redis8Level}, resp2, 5 /* divisor */, func(g generator) []string { return g.geoCommandFrom(valkeyTemplates) })
}

// A stream with released entries and idempotent IDs can be copied between Redis 8.8 and the engine,
// in both directions.
func TestNewerStreamsMoveToRedisAndBack(t *testing.T) {
	server := startRedis8(t)
	e := New(Options{})
	inEngine := func(line string) string { return applyAtMillis(e, time.Now().UnixMilli(), strings.Fields(line)...) }
	inRedis := func(line string) string { return server.do(t, strings.Fields(line)...) }
	for _, line := range []string{
		"XADD s 9999999999999-1 f v", "XADD s IDMP p one * f v", "XADD s IDMP p two * f v", "XADD s IDMP q one * f v", "XGROUP CREATE s g 0",
		"XREADGROUP GROUP g alice COUNT 3 STREAMS s >", "XNACK s g FAIL IDS 2 9999999999999-3 9999999999999-1", "XCFGSET s IDMP-DURATION 100",
	} {
		if got := inRedis(line); got[0] == '-' {
			t.Fatalf("%s: %s", line, got)
		}
	}
	move := func(dumpReply string, restore func(words ...string) string) {
		t.Helper()
		if got := restore("RESTORE", "s", "0", bulkOf(t, dumpReply)); got != "+OK\r\n" {
			t.Fatalf("RESTORE: %s", got)
		}
	}
	state := func(do func(string) string) (all string) {
		for _, line := range []string{
			"XRANGE s - +", "XPENDING s g", "XPENDING s g - + 9", "XINFO GROUPS s", "XADD s IDMP p two * f v", "XADD s IDMP q one * f v", "XLEN s",
			"XREADGROUP GROUP g bob COUNT 1 CLAIM 100000 STREAMS s >",
		} {
			all += withoutTimes(do(line))
		}
		return all
	}
	move(inRedis("DUMP s"), func(words ...string) string { return applyAtMillis(e, time.Now().UnixMilli(), words...) })
	ours, want := inEngine("DUMP s"), state(inRedis)
	if got := state(inEngine); got != want {
		t.Errorf("moved to the engine\n%q, want\n%q", got, want)
	}
	inRedis("DEL s")
	move(ours, func(words ...string) string { return server.do(t, words...) })
	if got := state(inRedis); got != want {
		t.Errorf("moved back\n%q, want\n%q", got, want)
	}
}
