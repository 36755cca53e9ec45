package engine

import (
	"strings"
	"testing"

	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// parseCommand returns the RESP2 command whose arguments are the words of text.
func parseCommand(text string) Command { return Command{Proto: 2, Args: args(strings.Fields(text)...)} }

// level2Command returns a command of log format version 2.
func level2Command() Command { return parseCommand("PINGD.REMOVED k") }

// A command is unknown in an entry whose log format version (level) is older than the command,
// however it is wrapped. Level 0 stands for the newest version.
func TestAnEntryFindsNoCommandOfAHigherLevel(t *testing.T) {
	cmd := level2Command()
	for name, c := range map[string]Command{
		"alone":              cmd,
		"in a transaction":   {Proto: 2, Txn: &Txn{Cmds: []Command{cmd}}},
		"remembered by ONCE": parseCommand("ONCE t 1000 PINGD.REMOVED k"),
	} {
		for level, known := range map[uint8]bool{1: false, 2: true, 0: true} {
			var out Replies
			New(Options{}).Apply(Stamp{UnixMilli: 1, Level: level}, []Command{c}, &out)
			got := string(out.Buf)
			if strings.Contains(got, ":0\r\n") != known || strings.Contains(got, "unknown command") == known {
				t.Errorf("%s, level %d: %q", name, level, got)
			}
		}
	}
}

// Older releases reject a newer option, so it must also be rejected in the entries that they wrote.
func TestAnEntryKnowsNoOptionOfAHigherLevel(t *testing.T) {
	for _, line := range []string{
		"SET k v IFNE w", "XADD s KEEPREF 1 f v", "XADD s NOMKSTREAM MAXLEN ~ 5 LIMIT 1 ACKED 1 f v", "XTRIM s MAXLEN 1 ACKED", "XADD s IDMP p n * f v",
		"XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "XREAD STREAMS s +", "BITOP DIFF k a b", "ZRANK z a WITHSCORE",
		"ZUNIONSTORE z 1 a AGGREGATE COUNT", "GEOSEARCH g BYPOLYGON 3 1 1 2 2 3 1", "HSETEX h NX FIELDS 1 f v",
	} {
		cmd := parseCommand(line)
		level := LevelOf([]Command{cmd})
		if level != 5 {
			t.Errorf("%s needs log format version %d", line, level)
		}
		for _, at := range []uint8{level - 1, level} {
			var out Replies
			New(Options{}).Apply(Stamp{UnixMilli: 1, Level: at}, []Command{parseCommand("XGROUP CREATE s g 0 MKSTREAM"), cmd}, &out)
			if failed := out.At(1)[0] == '-'; failed != (at < level) {
				t.Errorf("%s at level %d: %s", line, at, out.At(1))
			}
		}
	}
	for _, line := range []string{"SET k IFEQ", "XADD s 1 KEEPREF v", "XADD s * f ACKED", "XREADGROUP GROUP claim + STREAMS s >", "XREAD STREAMS + 0"} { // here the same words are not options
		if level := LevelOf([]Command{parseCommand(line)}); level > 4 {
			t.Errorf("%s needs log format version %d", line, level)
		}
	}
}

// An entry from an older release may carry a value of a newer type. Newer releases must refuse it
// with the same text, or replicas would differ. Lists were introduced by log format version 3.
func TestAnEntryCreatesNoTypeOfAHigherLevel(t *testing.T) {
	list := value.NewList()
	list.Insert(0, []byte("a"))
	dump := rdb.AppendDump(nil, rdb.List, 1, func(add func(a, b []byte)) { add([]byte("a"), nil) })
	var payload loadfmt.Payload
	payload.Key(0, []byte("k"), 0, list)
	restore := Command{Proto: 2, Args: [][]byte{[]byte("RESTORE"), []byte("k"), []byte("0"), dump}}
	load := Command{Proto: 2, Args: [][]byte{[]byte("PINGD.LOAD"), payload.Bytes()}}
	for _, test := range []struct {
		cmd   Command
		level uint8
		want  string
	}{
		{restore, 1, "-ERR RESTORE: this store has no such type\r\n"},
		{restore, 2, "-ERR RESTORE: this store has no such type\r\n"},
		{load, 1, "-ERR PINGD.LOAD: malformed bulk payload: version 3, known is 1\r\n"},
		{load, 2, "-ERR PINGD.LOAD: malformed bulk payload: version 3, known is 1\r\n"},
		{load, 3, "*3\r\n:1\r\n:0\r\n:0\r\n"},
	} {
		e := New(Options{})
		var out Replies
		e.Apply(Stamp{UnixMilli: 1, Level: test.level}, []Command{test.cmd}, &out)
		if string(out.Buf) != test.want {
			t.Errorf("%s at level %d: %q, want %q", test.cmd.Args[0], test.level, out.Buf, test.want)
		}
		if created := e.Stats().Keys[0] == 1; created != (test.level == 3) {
			t.Errorf("%s at level %d: created %v", test.cmd.Args[0], test.level, created)
		}
	}
	for _, cmd := range []Command{restore, load} {
		once := Command{Args: append(args("ONCE", "t", "1000"), cmd.Args...)}
		if got, inner := LevelOf([]Command{cmd}), LevelOf([]Command{once}); got != 3 || inner != 3 {
			t.Errorf("%s of a list has level %d, within ONCE %d", cmd.Args[0], got, inner)
		}
	}
}

// Each row has a command and the lowest log format version that can carry it. Commands that the
// engine does not run need only version 1.
func TestLevelOf(t *testing.T) {
	cmd := level2Command()
	for _, c := range []struct {
		cmd  Command
		want uint8
	}{
		{parseCommand("SET k v"), 1},
		{parseCommand("get k"), 1},
		{parseCommand("NOSUCHCOMMAND"), 1},
		{parseCommand("CLIENT LIST"), 1},
		{cmd, 2},
		{parseCommand("ONCE t 1000 pingd.removed k"), 2},
		{parseCommand("ONCE t 1000 SET k v"), 1},
		{parseCommand("ONCE t"), 1},
		{parseCommand("SET k IFEQ"), 1},
		{parseCommand("SET k v ifeq w"), 5},
		{parseCommand("ONCE t 1000 SET k v IFDNE w"), 5},
		{Command{Literal: []byte("+OK\r\n")}, 1},
		{Command{}, 1},
		{Command{Txn: &Txn{Cmds: []Command{parseCommand("SET k v"), cmd}}}, 2},
		{Command{Txn: &Txn{Cmds: []Command{parseCommand("SET k v")}}}, 1},
	} {
		if got := LevelOf([]Command{parseCommand("SET k v"), c.cmd}); got != c.want {
			t.Errorf("%+v: level %d, want %d", c.cmd, got, c.want)
		}
	}
}
