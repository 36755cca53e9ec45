package engine

import (
	"strings"
	"testing"
)

// killer is an observer that kills every script that may be killed.
type killer struct{ works int }

func (k *killer) Called(ScriptCall) {}
func (k *killer) Caught(string)     {}
func (k *killer) Ended()            { k.works-- }

func (k *killer) Working(started *ScriptRun, mayEnd bool) bool {
	if started != nil {
		k.works++
	}
	return mayEnd
}

// A script in the log can be killed only if it cannot have read or changed data, because it keeps
// running on the other nodes.
func TestScriptsEndEarlyOnlyIfReplicasStayEqual(t *testing.T) {
	const killed, rest = "-ERR Script killed by user with SCRIPT KILL.", " for i = 1, 200000 do end return 1"
	k := &killer{}
	e := New(Options{})
	e.ObserveScripts(k)
	for _, c := range []struct{ source, want string }{
		{"while true do end", killed},
		{"while true do pcall(function() while 1 do redis.call('ping') end end) end", killed},
		{"while true do redis.pcall('ECHO', 'x') end", killed},
		{"coroutine.wrap(function() while true do end end)()", killed},
		{"redis.call('get', 'a')" + rest, ":1\r\n"},
		{"redis.call('ping' .. '')" + rest, ":1\r\n"},
		{"local r = redis" + rest, ":1\r\n"},
		{"local r = redis.call" + rest, ":1\r\n"},
		{"local r = _G['re' .. 'dis']" + rest, ":1\r\n"},
		{"loadstring('x = 1')" + rest, ":1\r\n"},
	} {
		if got := apply(e, 1000, 2, 0, "EVAL", c.source, "0"); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q", c.source, got)
		}
	}
	if got := apply(e, 1000, 2, 0, "ONCE", "t", "1000", "EVAL", rest, "0"); got != ":1\r\n" {
		t.Errorf("with a reply that is kept: %q", got)
	}
	var out Replies
	e.Read(1000, []Command{{Proto: 2, Args: args("EVAL_RO", "while true do redis.call('get', 'a') end", "0")}}, &out)
	if !strings.HasPrefix(string(out.Buf), killed) {
		t.Errorf("a read: %q", out.Buf)
	}
	if k.works != 0 {
		t.Errorf("%d scripts have not ended", k.works)
	}
}
