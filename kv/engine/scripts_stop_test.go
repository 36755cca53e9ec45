package engine

import (
	"strings"
	"testing"
)

// killingObserver is a ScriptObserver that kills every script that may be killed.
type killingObserver struct{ running int }

func (k *killingObserver) Called(ScriptCall) {}
func (k *killingObserver) Caught(string)     {}
func (k *killingObserver) Ended()            { k.running-- }

func (k *killingObserver) Working(started *ScriptRun, mayEnd bool) bool {
	if started != nil {
		k.running++
	}
	return mayEnd
}

// A script in the log can be killed only if it cannot have read or changed data, because it keeps
// running on the other nodes. The first four scripts provably use no data, and are killed. The
// others might, and must run to their end.
func TestScriptIsKilledOnlyIfReplicasStayEqual(t *testing.T) {
	const killed, longLoop = "-ERR Script killed by user with SCRIPT KILL.", " for i = 1, 200000 do end return 1"
	k := &killingObserver{}
	e := New(Options{})
	e.ObserveScripts(k)
	for _, c := range []struct{ source, want string }{
		{"while true do end", killed},
		{"while true do pcall(function() while 1 do redis.call('ping') end end) end", killed},
		{"while true do redis.pcall('ECHO', 'x') end", killed},
		{"coroutine.wrap(function() while true do end end)()", killed},
		{"redis.call('get', 'a')" + longLoop, ":1\r\n"},
		{"redis.call('ping' .. '')" + longLoop, ":1\r\n"},
		{"local r = redis" + longLoop, ":1\r\n"},
		{"local r = redis.call" + longLoop, ":1\r\n"},
		{"local r = _G['re' .. 'dis']" + longLoop, ":1\r\n"},
		{"loadstring('x = 1')" + longLoop, ":1\r\n"},
	} {
		if got := applyAtMillis(e, 1000, "EVAL", c.source, "0"); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q", c.source, got)
		}
	}
	if got := applyAtMillis(e, 1000, "ONCE", "t", "1000", "EVAL", longLoop, "0"); got != ":1\r\n" {
		t.Errorf("with a reply that is kept: %q", got)
	}
	var out Replies
	e.Read(1000, []Command{{Proto: 2, Args: args("EVAL_RO", "while true do redis.call('get', 'a') end", "0")}}, &out)
	if !strings.HasPrefix(string(out.Buf), killed) {
		t.Errorf("a read: %q", out.Buf)
	}
	if k.running != 0 {
		t.Errorf("%d scripts have not ended", k.running)
	}
}
