package server

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/server/settings"
)

// These tests check that CONFIG SET takes effect in the server. startServer runs a server on a fake
// store without a log, and exchange sends commands and expects exactly the given reply.

// CONFIG SET accepts only settings that the server applies or that have no observable effect.
func TestEffectiveSettingsAreApplied(t *testing.T) {
	if got, want := slices.Sorted(maps.Keys(settingAppliers)), settings.Effective(); !slices.Equal(got, want) {
		t.Errorf("applied %v\nwant    %v", got, want)
	}
}

// CONFIG GET shows the settings that come from pingd's flags. CONFIG SET accepts the current value,
// and refuses any other value with an error that names the flag to use.
func TestSettingsThatFlagsDecide(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.Dir, c.Advertised, c.Passwords.Full = "/srv/s1", "h1:7001", []string{"hush"} })
		client := srv.dial()
		client.exchange("AUTH hush", "+OK\r\n")
		for _, c := range []struct{ name, value, other, flag string }{
			{"dir", "/srv/s1", "/tmp", "--data"},
			{"replica-announce-ip", "h1", "10.0.0.1", "--advertise"},
			{"replica-announce-port", "7001", "6379", "--advertise"},
			{"slave-announce-port", "7001", "6379", "--advertise"},
			{"replica-read-only", "no", "yes", "--follower-writes=readonly"},
			{"requirepass", "(set)", "foo", "--secret-file"},
			{"bind", "127.0.0.1", "0.0.0.0", "--bind"},
			{"stop-writes-on-bgsave-error", "yes", "no", "--store-reserve"},
		} {
			client.exchange("CONFIG GET "+c.name, "*2\r\n$"+itoa(int64(len(c.name)))+"\r\n"+c.name+"\r\n$"+itoa(int64(len(c.value)))+"\r\n"+c.value+"\r\n")
			client.exchange("CONFIG SET "+c.name+" "+c.value, "+OK\r\n")
			client.send("CONFIG SET " + c.name + " " + c.other + "\r\n")
			if line, err := client.reader.ReadString('\n'); err != nil || !strings.HasPrefix(line, "-ERR CONFIG SET failed") || !strings.Contains(line, c.flag) {
				t.Errorf("%s: got %q", c.name, line)
			}
		}
	})
}

// CONFIG SET loglevel changes the logger's level, but starting the server does not.
func TestConfigSetLogLevel(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		level := new(slog.LevelVar)
		level.Set(slog.LevelError)
		client := startServer(t, func(c *Config) { c.LogLevel = level }).dial()
		client.exchange("CONFIG GET loglevel", "*2\r\n$8\r\nloglevel\r\n$7\r\nwarning\r\n")
		if level.Level() != slog.LevelError {
			t.Errorf("the start changed the level to %s", level.Level())
		}
		client.exchange("CONFIG SET loglevel debug", "+OK\r\n")
		if level.Level() != slog.LevelDebug {
			t.Errorf("level %s", level.Level())
		}
	})
}

// replica-priority 0 makes the node yield leadership to other nodes, and 100 ends that.
func TestReplicaPriority(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CONFIG SET slave-priority 0", "+OK\r\n")
		if !srv.store.yields.Load() {
			t.Error("the node does not yield")
		}
		client.exchange("CONFIG SET replica-priority 100", "+OK\r\n")
		if srv.store.yields.Load() {
			t.Error("the node still yields")
		}
	})
}

// With too few followers, writes and scripts that may write are refused. min-replicas-max-lag 0
// turns the rule off.
func TestMinReplicasToWrite(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil) // with one follower, which is responding
		client := srv.dial()
		const refused = "-NOREPLICAS Not enough good replicas to write.\r\n"
		runExchanges(t, client, []exchange{
			{"CONFIG SET min-replicas-to-write 1", "+OK\r\n"},
			{"SET k v", "+OK\r\n"},
			{"CONFIG SET min-replicas-to-write 2", "+OK\r\n"},
		})
		srv.replicas.checkedAt.Store(0) // force a new count
		runExchanges(t, client, []exchange{
			{"SET k w", refused},
			{"GET k", "$1\r\nv\r\n"},
			{`EVAL "return redis.call('set', 'k', 'w')" 0`, refused},
			{`EVAL "#!lua\nreturn 1" 0`, refused},
			{`EVAL "return redis.call('get', 'k')" 0`, "$1\r\nv\r\n"},
			{"EVAL_RO return(1) 0", ":1\r\n"},
			{"MULTI", "+OK\r\n"},
			{"GET k", "+QUEUED\r\n"},
			{"EXEC", "*1\r\n$1\r\nv\r\n"},
			{"CONFIG SET min-replicas-max-lag 0", "+OK\r\n"},
			{"SET k w", "+OK\r\n"},
		})
	})
}

// Changing latency-tracking clears the histograms, and none are shown while it is off.
func TestConfigSetLatencyTracking(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"PING", "+PONG\r\n"},
			{"CONFIG SET latency-tracking no", "+OK\r\n"},
			{"LATENCY HISTOGRAM ping", "*0\r\n"},
			{"PING", "+PONG\r\n"},
			{"CONFIG SET latency-tracking yes", "+OK\r\n"},
			{"LATENCY HISTOGRAM ping", "*0\r\n"},
			{"PING", "+PONG\r\n"},
			{"LATENCY HISTOGRAM ping", "*2\r\n$4\r\nping\r\n"},
		})
	})
}

// Lowering acllog-max-len shortens the existing log.
func TestConfigSetACLLogLength(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, func(c *Config) { c.Passwords.Full = []string{"hush"} }).dial()
		client.exchange("AUTH hush", "+OK\r\n")
		for _, user := range []string{"a", "b", "c"} {
			client.send("AUTH " + user + " x\r\n")
			client.want("-WRONGPASS ")
			if _, err := client.reader.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
		client.exchange("CONFIG SET acllog-max-len 2", "+OK\r\n")
		client.send("ACL LOG\r\n")
		client.want("*2\r\n")
	})
}
