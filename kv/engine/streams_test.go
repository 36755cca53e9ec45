package engine

import (
	"strconv"
	"strings"
)

// streamTemplates are stream commands for the tests that run random commands, such as the
// comparison with Redis. Commands are separated by | or a newline, and some are invalid on purpose.
// The words in braces are placeholders for arguments.
var streamTemplates = strings.Split(strings.TrimSpace(`
XADD {key} {new} f {val}|XADD {key} {new} f {val} g {val}|XADD {key} {new} f {val}|XADD {key} {new} {val} {val}|XADD {key} {new} f|XADD {key} {trim} {new} f v|XADD {key} {trim} LIMIT {n} {new} f v|XADD {key} NOMKSTREAM {new} f v|XADD {key} {trim} NOMKSTREAM {new} f v|XADD {key} LIMIT {n} {new} f v
XRANGE {key} - +|XRANGE {key} - +|XRANGE {key} {bound} {bound}|XRANGE {key} {bound} {bound} COUNT {n}|XREVRANGE {key} + -|XREVRANGE {key} {bound} {bound}|XREVRANGE {key} {bound} {bound} COUNT {n}|XRANGE {key} - + COUNT|XRANGE {key} - + foo 1
XLEN {key}|XDEL {key} {id}|XDEL {key} {id} {id} {id}|XTRIM {key} {trim}|XTRIM {key} {trim} LIMIT {n}|XTRIM {key} {trim} {trim}|XTRIM {key} LIMIT 1|XTRIM {key} foo 1|XSETID {key} {id}|XSETID {key} {id} ENTRIESADDED {n}|XSETID {key} {id} MAXDELETEDID {id}|XSETID {key} {id} foo 1|XSETID {key} 9-9 ENTRIESADDED {n} MAXDELETEDID {id}
XREAD STREAMS {key} {id}|XREAD COUNT {n} STREAMS {key} {key} {id} {id}|XREAD STREAMS {key} $|XREAD STREAMS {key} >|XREAD STREAMS {key}|XREAD COUNT x STREAMS {key} 0|XREAD GROUP g c STREAMS {key} 0|XREAD NOACK STREAMS {key} 0|XREAD foo STREAMS {key} 0|XREAD COUNT 1 BLOCK 1|XREAD BLOCK -1 STREAMS {key} 0|XREAD BLOCK x STREAMS {key} 0
XGROUP CREATE {key} {group} {start}|XGROUP CREATE {key} {group} {start} MKSTREAM|XGROUP CREATE {key} {group} {start} MKSTREAM ENTRIESREAD {n}|XGROUP CREATE {key} {group} 0 foo|XGROUP SETID {key} {group} {start}|XGROUP SETID {key} {group} {start} ENTRIESREAD {n}|XGROUP DESTROY {key} {group}|XGROUP CREATECONSUMER {key} {group} {consumer}|XGROUP DELCONSUMER {key} {group} {consumer}|XGROUP SETID {key} {group} 0 MKSTREAM
XREADGROUP GROUP {group} {consumer} COUNT {n} STREAMS {key} >|XREADGROUP GROUP {group} {consumer} STREAMS {key} >|XREADGROUP GROUP {group} {consumer} NOACK COUNT {n} STREAMS {key} >|XREADGROUP GROUP {group} {consumer} STREAMS {key} {id}|XREADGROUP GROUP {group} {consumer} COUNT {n} STREAMS {key} {key} > >|XREADGROUP GROUP {group} {consumer} COUNT {n} STREAMS {key} {key} {id} >|XREADGROUP GROUP {group} {consumer} STREAMS {key} $|XREADGROUP COUNT 1 NOACK STREAMS {key} {key} > >
XREADGROUP GROUP {group} {consumer} COUNT 3 STREAMS {key} >|XREADGROUP GROUP {group} {consumer} COUNT 3 STREAMS {key} >|XREADGROUP GROUP {group} {consumer} COUNT 3 STREAMS {key} 0|XACK {key} {group} {id}|XACK {key} {group} {id} {id} {id}|XPENDING {key} {group}|XPENDING {key} {group} - + 10|XPENDING {key} {group} {bound} {bound} {n}|XPENDING {key} {group} - + 10 {consumer}|XPENDING {key} {group} IDLE 0 - + 10|XPENDING {key} {group} IDLE 9999999 - + 10 {consumer}|XPENDING {key} {group} - +|XPENDING {key} {group} IDLE 1 - +
XCLAIM {key} {group} {consumer} 0 {id} {id}|XCLAIM {key} {group} {consumer} 0 {id} JUSTID|XCLAIM {key} {group} {consumer} 9999999 {id}|XCLAIM {key} {group} {consumer} 0 {id} FORCE|XCLAIM {key} {group} {consumer} 0 {id} RETRYCOUNT {n}|XCLAIM {key} {group} {consumer} 0 {id} LASTID {id}|XCLAIM {key} {group} {consumer} 0 {id} IDLE x|XCLAIM {key} {group} {consumer} x {id}|XCLAIM {key} {group} {consumer} 0 {id} foo|XCLAIM {key} {group} {consumer} 0 {id} TIME 1 FORCE JUSTID
XAUTOCLAIM {key} {group} {consumer} 0 0|XAUTOCLAIM {key} {group} {consumer} 0 {bound} COUNT {n}|XAUTOCLAIM {key} {group} {consumer} 9999999 0|XAUTOCLAIM {key} {group} {consumer} 0 0 COUNT {n} JUSTID|XAUTOCLAIM {key} {group} {consumer} x 0|XAUTOCLAIM {key} {group} {consumer} 0 0 foo
XINFO STREAM {key}|XINFO STREAM {key} FULL|XINFO STREAM {key} FULL COUNT {n}|XINFO STREAM {key} foo|XINFO GROUPS {key}|XINFO GROUPS {key}|XINFO CONSUMERS {key} {group}
TYPE {key}|OBJECT ENCODING {key}|COPY {key} {key}|COPY {key} {key} REPLACE|RENAME {key} {key}|DEL {key}|GET {key}|LPUSH {key} a|SET x1 v|EXISTS {key}
`), "\n")

func (g generator) streamCommand() []string { return g.streamCommandFrom(streamTemplates) }

// streamCommandFrom picks one of the templates and replaces its placeholders with random arguments.
func (g generator) streamCommandFrom(templates []string) []string {
	words := strings.Fields(g.pick(strings.Split(g.pick(templates...), "|")...))
	var all []string
	for _, w := range words {
		switch w {
		case "{key}":
			w = g.pick("x1", "x2", "x2", "x3", "x3")
		case "{new}":
			w = strconv.Itoa(1+g.Intn(30)) + g.pick("-1", "-2", "-3", "-*", "")
			if g.Intn(10) == 0 {
				w = g.pick("0-0", "x", "5-x", "18446744073709551615-18446744073709551615", "007-1", "-5", "5-", "-", "+", "")
			}
		case "{id}":
			w = strconv.Itoa(g.Intn(30)) + g.pick("-1", "-2", "-3", "-0", "")
			if g.Intn(20) == 0 {
				w = g.pick("x", "5-x", "-", "+", "18446744073709551616", "18446744073709551615-18446744073709551615", "")
			}
		case "{bound}":
			w = g.pick("", "", "(") + strconv.Itoa(g.Intn(30)) + g.pick("-1", "-2", "")
			if g.Intn(5) == 0 {
				w = g.pick("-", "+", "(", "(-", "(+", "x", "(0-0", "(18446744073709551615-18446744073709551615")
			}
		case "{start}":
			w = g.pick("0", "0", "$", "5", "7-1", "x", "-", "+")
		case "{trim}":
			all = append(all, g.pick("MAXLEN", "MAXLEN", "MINID"))
			all = append(all, g.pick([]string{"", "=", "~"}...))
			if all[len(all)-1] == "" {
				all = all[:len(all)-1]
			}
			w = g.pick("0", "2", "5", "10", "-1", "x")
		case "{refs}":
			w = g.pick("KEEPREF", "DELREF", "ACKED", "ACKED")
		case "{ahead}": // its IDs are ahead of the clock, so new IDs do not depend on the clock
			w = g.pick("y1", "y2")
		case "{mode}":
			w = g.pick("SILENT", "FAIL", "FATAL", "fail")
		case "{group}":
			w = g.pick("g1", "g1", "g2")
		case "{consumer}":
			w = g.pick("alice", "bob", "carol")
		case "{val}":
			w = g.val()
		case "{n}":
			w = g.pick("0", "1", "2", "3", "10", "-1", "x")
		}
		all = append(all, w)
	}
	return all
}

// redis8StreamTemplates are the stream commands that Redis 8 introduced, and older commands that
// set up data for them.
var redis8StreamTemplates = strings.Split(strings.TrimSpace(`
XADD {key} {new} f {val}|XADD {key} {new} f {val} g {val}|XADD {key} {new} f {val}|XADD {key} {refs} {trim} {new} f v|XADD {key} {trim} {refs} {new} f v|XADD {key} {refs} {new} f v|XADD {key} {refs} {refs} {new} f v|XADD {key} NOMKSTREAM {refs} {new} f v
XRANGE {key} - +|XDEL {key} {id}|XTRIM {key} {refs} {trim}|XTRIM {key} {trim} {refs}|XTRIM {key} {trim} {refs} LIMIT {n}|XTRIM {key} {trim} {refs} {refs}|XGROUP CREATE {key} {group} {start}|XGROUP CREATE {key} {group} 0 MKSTREAM|XGROUP SETID {key} {group} {start}|XGROUP DESTROY {key} {group}|XGROUP DELCONSUMER {key} {group} {consumer}
XREADGROUP GROUP {group} {consumer} COUNT {n} STREAMS {key} >|XREADGROUP GROUP {group} {consumer} STREAMS {key} >|XREADGROUP GROUP {group} {consumer} STREAMS {key} {id}|XACK {key} {group} {id}|XACK {key} {group} {id} {id} {id}|XPENDING {key} {group}|XPENDING {key} {group} - + 10|XPENDING {key} {group} - + 10|XCLAIM {key} {group} {consumer} 0 {id} {id}
XREADGROUP GROUP {group} {consumer} CLAIM 0 STREAMS {key} >|XREADGROUP GROUP {group} {consumer} CLAIM 0 COUNT 0 NOACK STREAMS {key} >|XREAD STREAMS {key} +|XREAD COUNT {n} STREAMS {key} {key} + {id}|XREADGROUP GROUP {group} {consumer} CLAIM 9999999 STREAMS {key} >|XREADGROUP GROUP {group} {consumer} CLAIM {n} STREAMS {key} {id}|XREADGROUP GROUP {group} {consumer} CLAIM x STREAMS {key} >|XREAD CLAIM 0 STREAMS {key} 0|XCLAIM {key} {group} {consumer} 0 {id} IDLE 1000000|XCLAIM {key} {group} {consumer} 0 {id} IDLE 2000000|XREADGROUP GROUP {group} {consumer} CLAIM 900000 STREAMS {key} >
XDELEX {key} IDS 1 {id}|XDELEX {key} {refs} IDS 1 {id}|XDELEX {key} {refs} IDS 2 {id} {id}|XDELEX {key} IDS 2 {id} {id} {refs}|XDELEX {key} IDS {n} {id} {id}|XDELEX {key} {refs} {refs} IDS 1 {id}|XDELEX {key} {refs} 1 {id}
XACKDEL {key} {group} IDS 1 {id}|XACKDEL {key} {group} {refs} IDS 1 {id}|XACKDEL {key} {group} {refs} IDS 3 {id} {id} {id}|XACKDEL {key} {group} IDS 2 {id} {id} {refs}|XACKDEL {key} {group} IDS {n} {id} {id}|XACKDEL {key} {group} {refs} {refs} IDS 1 {id}|XACKDEL {key} {group} {refs} foo 1 {id}
XNACK {key} {group} {mode} IDS 1 {id}|XNACK {key} {group} {mode} IDS 1 {id}|XNACK {key} {group} {mode} IDS 2 {id} {id} FORCE|XNACK {key} {group} {mode} IDS 1 {id} RETRYCOUNT {n}|XNACK {key} {group} {mode} IDS {n} {id} {id}|XNACK {key} {group} {mode} FORCE IDS 1 {id} {n}|XNACK {key} {group} foo IDS {n} {id}|XNACK {key} {group} {mode} IDS 1 {id} RETRYCOUNT|XNACK {key} {group} {mode} FORCE FORCE FORCE
XAUTOCLAIM {key} {group} {consumer} 0 0 COUNT {n}|XPENDING {key} {group} IDLE 9999999 - + 10|XPENDING {key} {group} - + 10 {consumer}
XADD {ahead} 9999999999999-1 f v|XADD {ahead} NOMKSTREAM IDMP {consumer} {n} * f v|XADD {ahead} NOMKSTREAM IDMP {consumer} {n} * f v|XADD {ahead} {trim} NOMKSTREAM IDMPAUTO {consumer} * f {n}|XADD {ahead} IDMPAUTO {consumer} NOMKSTREAM * f {n} g {n}|XRANGE {ahead} - +|XCFGSET {ahead} IDMP-MAXSIZE {n}|XCFGSET {ahead} IDMP-DURATION {n}|DEL {ahead}
XADD {key} IDMP {consumer} {n} 5 f v|XADD {key} {trim} IDMPAUTO {consumer} 5 f v|XADD {key} IDMP {consumer} {n} IDMPAUTO {consumer} * f v|XADD {key} IDMP {consumer} {n} * f|XADD {key} IDMPAUTO {consumer}
XCFGSET {key} IDMP-DURATION {n}|XCFGSET {key} IDMP-MAXSIZE {n}|XCFGSET {key} IDMP-DURATION {n} idmp-maxsize {n}|XCFGSET {key}|XCFGSET {key} IDMP-DURATION {n} IDMP-DURATION {n}|XCFGSET {key} IDMP-MAXSIZE|XCFGSET {key} foo {n}|XCFGSET {key} IDMP-MAXSIZE 10001
DEL {key}|SET x1 v|DEL x1|EXISTS {key}
`), "\n")

func (g generator) redis8StreamCommand() []string { return g.streamCommandFrom(redis8StreamTemplates) }
