package engine

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// releasedLines are commands of log format version 1, separated by | or a newline. Single letters
// are placeholders for random words: k a key, h the key of a hash, f a field, n a number, t a time
// in ms, v a value.
const releasedLines = `SET k v|SET k v PX t|SET k v NX GET|SET k v KEEPTTL|GETSET k v|SETNX k v|SETEX k n v|MSET k v k v|MSETNX k v k v
APPEND k v|SETRANGE k 7 v|GETEX k PX t|GETEX k PERSIST|GETDEL k|INCR k|DECRBY k n|INCRBYFLOAT k 1.5|HSET h f v f v|HMSET h f v|HSETNX h f v
HDEL h f f f|HINCRBY h f n|HINCRBYFLOAT h f 0.1|HSET h f v|HSET h f v|DEL k|UNLINK k h|RENAME k k|RENAMENX k k|RENAME h h|COPY k k REPLACE|COPY h h
MOVE k 1|SWAPDB 0 1|EXPIRE k n|PEXPIRE h t|PEXPIREAT k 1700000000500|PERSIST k|EXPIRE k 1 GT|ONCE n t INCR k|ONCE n t HSET h f v|ONCEINCR k t n n
HSET k f v|APPEND h v|INCR h|HGET k f|GET h|HRANDFIELD h 1|FLUSHDB`

// Old and new releases run in one cluster and read each other's logs, so the same log must lead to
// the same state, including the versions of keys. The expected digests come from 0.1.
func TestAReleasedLogLeadsToTheSameState(t *testing.T) {
	lines := strings.FieldsFunc(releasedLines, func(r rune) bool { return r == '|' || r == '\n' })
	for seed, want := range []uint64{0x12854323f8bcd73b, 0x39a47a0f0bcbf554, 0xd3f02f1460ef1ec9} {
		r := rand.New(rand.NewSource(int64(seed)))
		pick := func(words string) string { return strings.Fields(words)[r.Intn(len(strings.Fields(words)))] }
		e := New(Options{})
		var out Replies
		for batch := range 200 {
			cmds := make([]Command, 100)
			for i := range cmds {
				words := strings.Fields(lines[r.Intn(len(lines)-1)]) // without the last line, FLUSHDB, which must be rare
				if r.Intn(1000) == 0 {
					words = []string{"FLUSHDB"}
				}
				for j, w := range words {
					switch w {
					case "k":
						words[j] = pick("a b c d e f g h")
					case "h":
						words[j] = pick("ha hb hc a")
					case "f":
						words[j] = pick("f1 f2 f3 f4 f5") + pick("0 1 2 3 4 5 6 7 8 9") + pick("0 1 2 3 4 5 6 7 8 9")
					case "n":
						words[j] = pick("1 2 3 50 1000000")
					case "t":
						words[j] = pick("100 2000 30000 400000")
					case "v":
						words[j] = pick("5 -7 hello 3.25 007 9223372036854775807 " + strings.Repeat("x", 70))
					}
				}
				cmds[i] = Command{DB: uint8(r.Intn(2)), Proto: 2, Args: args(words...)}
			}
			out.Reset()
			e.Apply(Stamp{UnixMilli: 1_700_000_000_000 + int64(batch*40), Seed: uint64(batch), Level: 1}, cmds, &out)
			if batch == 100 { // from here on values are changed while a snapshot needs them
				defer e.Snapshot().Close()
			}
		}
		if got := e.Digest(); got != want {
			t.Errorf("log %d leads to %#x, in 0.1 it led to %#x", seed, got, want)
		}
		if s := e.Stats(); s.Keys[0]+s.Keys[1] < 10 || s.Tokens == 0 {
			t.Errorf("log %d leaves only %+v", seed, s)
		}
	}
}

// testdata/level5.log.gz has random commands of all types, alone and in scripts, and scripts that
// reach their step limit after writes. Each line is a command as a JSON array of base64 strings.
// The expected sums come from 0.2.
func TestALogOfLevel5LeadsToTheSameStateAndReplies(t *testing.T) {
	skipIfShort(t)
	const wantState, wantReplies uint64 = 0x7fb0d546b5f02d6a, 0x4d35f8c3926843df
	file, err := os.Open("testdata/level5.log.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	lines, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	e, states, replies := New(Options{}), xxhash.New(), xxhash.New()
	for i, d := 0, json.NewDecoder(lines); d.More(); i++ {
		cmd := Command{Proto: 2}
		if err := d.Decode(&cmd.Args); err != nil {
			t.Fatal(err)
		}
		var out Replies
		e.Apply(Stamp{UnixMilli: 1_000_000 + int64(i), Seed: uint64(i), Level: 5}, []Command{cmd}, &out)
		_, _ = replies.Write(out.Buf)
		if i%100 == 0 || !d.More() {
			fmt.Fprint(states, e.Digest())
		}
	}
	if states.Sum64() != wantState || replies.Sum64() != wantReplies {
		t.Errorf("the states sum to %#x and the replies to %#x; with 0.2 to %#x and %#x", states.Sum64(), replies.Sum64(), wantState, wantReplies)
	}
}
