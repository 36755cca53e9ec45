package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/fsm"
	"pingd/kv/spec"
)

// The summary of a command goes into logs, so it shows keys and code but never a value. The table
// maps each expected summary to its command, in which hunter2 stands for a secret.
func TestSummarizeCommand(t *testing.T) {
	for want, words := range map[string][]string{
		`SET "a\x0a\x1b[m" <7 B>`:                         {"set", "a\n\x1b[m", "hunter2"},
		`MSET a <7 B> b <7 B>`:                            {"MSET", "a", "hunter2", "b", "hunter2"},
		`INCR n`:                                          {"ONCE", "hunter2", "1000", "INCR", "n"},
		`PINGD.USER <3 B> <0 B> <8 B>`:                    {"PINGD.USER", "bob", "", ">hunter2"},
		`(unknown command)`:                               {"hunter2", "x"},
		`FCALL f 1 k <7 B>`:                               {"FCALL", "f", "1", "k", "hunter2"},
		`EVAL "redis.call('set', KEYS[1], '?')" 1 k`:      {"EVAL", "-- hunter2\nredis.call('set', KEYS[1], \"hun\\\"ter2\")", "1", "k"},
		`EVAL "return '?'" 0`:                             {"PINGD.FULL", "EVAL", "return [==[hunter2]==]", "0"},
		`DEL a b c d e f <2 more>`:                        strings.Fields("DEL a b c d e f g h"),
		`GET ` + strings.Repeat("k", maxShownKey) + "...": {"GET", strings.Repeat("k", 1000)},
	} {
		c := command(words...)
		if got := summarizeCommand(&c); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A store whose memory is full wraps a script in the internal command PINGD.FULL, even if the
// client has already wrapped it in ONCE. The summary shows the script's command and hides the ONCE
// token.
func TestSummaryLooksThroughNestedWrappers(t *testing.T) {
	c := command("PINGD.FULL", "ONCE", "hunter2", "1000", "FCALL", "f", "1", "k")
	if got, want := commandName(&c), "FCALL"; got != want {
		t.Errorf("name: got %s, want %s", got, want)
	}
	if got, want := summarizeCommand(&c), "FCALL f 1 k"; got != want {
		t.Errorf("summary: got %s, want %s", got, want)
	}
}

// No command with any number of arguments makes the summary long, unprintable or panic.
func TestSummaryOfEveryCommandIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("computes for long in one goroutine")
	}
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	for _, cmd := range spec.All() {
		for _, arg := range []string{"", "2", strings.Repeat("\x00\xff\n", 100)} {
			for n := range 9 {
				c := command(append(strings.Split(cmd.Name, "|"), slices.Repeat([]string{arg}, n)...)...)
				txn := engine.Command{Txn: &engine.Txn{Cmds: slices.Repeat([]engine.Command{c}, n+1)}}
				if got := summarizeCommand(&txn); got == "" || len(got) > 500 || strings.ContainsFunc(got, unprintable) {
					t.Fatalf("%s with %d arguments: %q", cmd.Name, n, got)
				}
			}
		}
	}
}

// The summary of a large entry shows the first command of each name, so that one FLUSHALL among
// many INCRs is seen.
func TestSummaryShowsRareCommandOfLargeEntry(t *testing.T) {
	cmds := slices.Repeat([]engine.Command{command("INCR", "n")}, 1000)
	cmds[700] = command("FLUSHALL")
	got := summarizeEntry(&raft.Log{Data: encodeBatch(logEpoch, fsm.Group{Cmds: cmds})})
	if want := []string{"1: INCR n", "701: FLUSHALL", "and 998 more commands"}; !slices.Equal(got.Lines, want) || !got.Time.Equal(logEpoch) {
		t.Errorf("summary = %+v, want the lines %q", got, want)
	}
}

func TestSummarizeEtcdRequest(t *testing.T) {
	prefix := mvcc.Prefix([]byte("/app/"))
	for want, req := range map[string]*mvcc.Request{
		`PUT "a\x0a\x1b[m" <7 B>`:    {Op: etcdPutOp("a\n\x1b[m", "hunter2")},
		`DELETE from /app/ to /app0`: {Op: mvcc.Op{Delete: &mvcc.Delete{KeyRange: prefix}}},
		`TXN if 1 comparisons then [PUT a <7 B>, TXN] else [RANGE a]`: {Op: mvcc.Op{Txn: &mvcc.Txn{
			Compare: []mvcc.Compare{{KeyRange: prefix, Target: mvcc.CompareValue, Value: []byte("hunter2")}},
			Success: []mvcc.Op{etcdPutOp("a", "hunter2"), {Txn: &mvcc.Txn{}}},
			Failure: []mvcc.Op{{Range: &mvcc.Range{KeyRange: mvcc.KeyRange{Key: []byte("a")}}}},
		}}},
		`REVOKE lease ff`: {Revoke: &mvcc.Revoke{ID: 255}},
		`RENEW 2 leases`:  {Renew: &mvcc.Renew{IDs: []int64{1, 2}}},
		`COMPACT 7`:       {Compact: &mvcc.Compact{Revision: 7}},
		`LOAD 0 keys and 0 leases in place of all others`: {Load: &mvcc.Load{Clear: true}},
	} {
		c := engine.EtcdCommand(req)
		kind, _, _ := strings.Cut(want, " ")
		if name, got := commandName(&c), summarizeCommand(&c); got != "PINGD.ETCD "+want || name != "PINGD.ETCD "+kind {
			t.Errorf("got %s named %s, want %s", got, name, want)
		}
	}
}
