package server

import (
	"context"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// holdingObserver makes a long script sleep until it is killed. A busy script would keep fake time from
// advancing, and in real time it might use up its budget before the test kills it.
type holdingObserver struct {
	scriptObserver
	ctx context.Context
}

func (o holdingObserver) Working(started *engine.ScriptRun, mayEnd bool) (end bool) {
	end = o.scriptObserver.Working(started, mayEnd)
	for mayEnd && !end {
		if !testkit.Sleep(o.ctx, time.Millisecond) {
			return true
		}
		end = o.scriptObserver.Working(nil, mayEnd)
	}
	return end
}

// holdLongScripts installs a holdingObserver. Call it before the first script.
func (srv *testServer) holdLongScripts() {
	srv.store.engine.ObserveScripts(holdingObserver{scriptObserver{srv.Server}, srv.t.Context()})
}

// While a script runs for longer than lua-time-limit, other commands get BUSY, and SCRIPT KILL ends
// the script.
func TestLongScripts(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.holdLongScripts()
		client, other := srv.dial(), srv.dial()
		runExchanges(t, other, []exchange{
			{"SCRIPT KILL", "-" + msgNotBusy + "\r\n"},
			{"CONFIG SET lua-time-limit 1", "+OK\r\n"},
			{"MULTI", "+OK\r\n"},
			{"SET k v", "+QUEUED\r\n"},
		})
		client.send("EVAL \"while true do end\" 0\r\n")
		testkit.Eventually(t, "the script to be slow", srv.scriptIsBusy)
		runExchanges(t, other, []exchange{
			{"EXEC", "-EXECABORT Transaction discarded because of: " + msgBusy + "\r\n"},
			{"PING", "-" + msgBusy + "\r\n"},
			{"SCRIPT KILL", "+OK\r\n"},
		})
		client.want("-ERR Script killed by user with SCRIPT KILL. script: ")
		testkit.Eventually(t, "the end of the script", func() bool { return !srv.scriptIsBusy() })
		other.exchange("EXISTS k", ":0\r\n")
	})
}

// A long function causes BUSY too. FUNCTION STATS shows the function, and only FUNCTION KILL ends
// it.
func TestLongFunctions(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.holdLongScripts()
		client, other := srv.dial(), srv.dial()
		// none is the reply to FUNCTION STATS while no function is running.
		none := "*4\r\n$14\r\nrunning_script\r\n$-1\r\n$7\r\nengines\r\n*2\r\n$3\r\nLUA\r\n*4\r\n$15\r\nlibraries_count\r\n:1\r\n$15\r\nfunctions_count\r\n:1\r\n"
		runExchanges(t, other, []exchange{
			{"FUNCTION KILL", "-" + msgNotBusy + "\r\n"},
			{"CONFIG SET lua-time-limit 1", "+OK\r\n"},
			{"FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() while true do end end)\"", "$1\r\nl\r\n"},
			{"FUNCTION STATS", none},
		})
		client.send("FCALL f 0 arg\r\n")
		testkit.Eventually(t, "the function to be slow", srv.scriptIsBusy)
		runExchanges(t, other, []exchange{
			{"PING", "-" + msgBusyFunction + "\r\n"},
			{"SCRIPT KILL", "-" + msgBusyFunction + "\r\n"},
		})
		other.send("FUNCTION STATS\r\n")
		other.want("*4\r\n$14\r\nrunning_script\r\n*6\r\n$4\r\nname\r\n$1\r\nf\r\n$7\r\ncommand\r\n*4\r\n$5\r\nFCALL\r\n$1\r\nf\r\n$1\r\n0\r\n$3\r\narg\r\n$11\r\nduration_ms\r\n:")
		srv.dial().exchange("FUNCTION KILL", "+OK\r\n")
		client.want("-ERR Script killed by user with FUNCTION KILL. script: f, on @user_function:")
		testkit.Eventually(t, "the end of the function", func() bool { return !srv.scriptIsBusy() })
		srv.dial().exchange("FUNCTION STATS", none)
	})
}

// Released versions without functions still reply to some FUNCTION commands. These commands must
// keep working during an upgrade, until every node supports functions.
func TestFunctionsWhileANodeIsOlder(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.store.lackingLevel = 4 // the log format version that introduced functions
		runExchanges(t, srv.dial(), []exchange{
			{"FUNCTION FLUSH", "+OK\r\n"},
			{"FUNCTION LIST", "*0\r\n"},
			{"FUNCTION DELETE x", "-ERR Library not found\r\n"},
		})
		if n := srv.store.doCalls.Load(); n != 0 {
			t.Errorf("%d commands reached the store", n)
		}
	})
}
