//go:build e2e

package rdb

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// fill creates keys of every type and encoding in a real Redis.
func fill(t *testing.T, s *redisServer) {
	t.Helper()
	fillSmall(t, s)
	s.do(t, "PFADD", "hll", "a", "b", "c")
	s.do(t, "SET", "long", strings.Repeat("compressible ", 10_000))
	s.do(t, "SET", "noise", string(randomBytes(5000)))
	s.do(t, "HSET", "hash:longvalue", "f", strings.Repeat("v", 3000), strings.Repeat("f", 70), "x")
	for i := range 600 {
		s.do(t, "HSET", "hash:table", fmt.Sprint("field", i), fmt.Sprint("value", i*i))
		s.do(t, "SADD", "set:table", fmt.Sprint("member", i))
		s.do(t, "ZADD", "zset:table", float64(i)/3, fmt.Sprint("member", i))
		s.do(t, "RPUSH", "list:nodes", strings.Repeat("e", i))
	}
	s.do(t, "RPUSH", "list:nodes", strings.Repeat("big", 10_000)) // fills a list node alone
}

// fillSmall creates the keys whose encodings are short.
func fillSmall(t *testing.T, s *redisServer) {
	t.Helper()
	for _, line := range []string{
		"SET text hello", "SET empty ''", "SET small 7", "SET negative -1", "SET int8 -128", "SET int16 -32768",
		"SET int32 2147483647", "SET over32 2147483648", "SET int64 -9223372036854775808", "SET zeros 007", "SET minus -0",
		"HSET hash:packed a 1 b two c -300 d 70000 e 5000000000 f -129 g 4095 h -4096 i 8388607",
		"RPUSH list:packed a b 1 2 3", "SADD set:ints 1 2 3 70000 5000000000", "SADD set:words a b c",
		"ZADD zset:packed 1 a 2.5 b -inf c inf d", "XADD stream 1-1 f v", "XADD stream 2-1 f v g w",
		"XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS stream >",
		"SET expires soon PXAT 4102444800000", "SETBIT bits 1000 1", "GEOADD geo 13.361389 38.115556 p",
	} {
		words := make([]any, 0, 8)
		for _, w := range strings.Fields(line) {
			words = append(words, strings.Trim(w, "'"))
		}
		s.do(t, words...)
	}
	s.do(t, "SET", string([]byte{0, 255, '\r', '\n'}), string([]byte{0, 1, 2, 254, 255}))
	s.do(t, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
	s.do(t, "SELECT", 9)
	s.do(t, "SET", "elsewhere", "9")
	s.do(t, "HSET", "hash", "f", "v")
	s.do(t, "SELECT", 0)
}

func randomBytes(n int) []byte {
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

var update = flag.Bool("update", false, "make TestSampleOfRedis write "+sampleFile)

// TestSampleOfRedis compares the sample file, which the unit tests read, with the data of a real
// Redis.
func TestSampleOfRedis(t *testing.T) {
	s := startRedis(t, t.TempDir())
	fillSmall(t, s)
	if *update {
		if err := os.WriteFile(sampleFile, s.dump(t), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, _ := readFile(t, readSample(t))
	// The order of this set depends on a random seed of the server.
	s.do(t, "DEL", "set:words")
	compareWithServer(t, s, got)
}

// TestReadRedis reads files of a real Redis, compressed and not, and compares every string,
// hash, list and set with the server's replies.
func TestReadRedis(t *testing.T) {
	for _, compression := range []string{"yes", "no"} {
		t.Run("compression "+compression, func(t *testing.T) {
			s := startRedis(t, t.TempDir(), "--rdbcompression", compression)
			fill(t, s)
			got, info := readFile(t, s.dump(t))
			if info.Version != 10 || !info.Summed || len(info.Functions) != 1 || info.Aux["redis-ver"] == "" {
				t.Errorf("info = %+v", info)
			}
			for kind, n := range map[Kind]int{String: 18, Hash: 4, List: 2, Set: 3, SortedSet: 3, Stream: 1} {
				if got.kinds[kind] != n {
					t.Errorf("%d keys of kind %s, want %d", got.kinds[kind], kind, n)
				}
			}
			compareWithServer(t, s, got)
		})
	}
}

// compareWithServer compares the contents of a file with the server's replies.
func compareWithServer(t *testing.T, s *redisServer, got *recorder) {
	t.Helper()
	for _, key := range s.do(t, "KEYS", "*").([]any) {
		name := key.(string)
		want := fmt.Sprintf("db0 %%s %q:", name)
		switch kind := s.do(t, "TYPE", name).(string); kind {
		case "string":
			if name == "expires" {
				want = fmt.Sprintf("db0 %%s %q until 4102444800000:", name)
			}
			want = fmt.Sprintf(want, "string") + fmt.Sprintf(" %q", s.do(t, "GET", name))
		case "hash":
			want = fmt.Sprintf(want, "hash") + formatPairs(s.do(t, "HGETALL", name))
		case "list":
			want = fmt.Sprintf(want, "list") + formatElements(s.do(t, "LRANGE", name, 0, -1))
		case "set":
			want = fmt.Sprintf(want, "set") + formatElements(s.do(t, "SMEMBERS", name))
		default:
			continue
		}
		if !slices.Contains(got.lines, want) {
			t.Errorf("missing: %.300s", want)
			for _, line := range got.lines {
				if strings.Contains(line, fmt.Sprintf("%q", name)) {
					t.Logf("found:   %.300s", line)
				}
			}
		}
	}
	for _, line := range []string{`db9 string "elsewhere": "9"`, `db9 hash "hash": "f"="v"`} {
		if !slices.Contains(got.lines, line) {
			t.Errorf("missing: %s", line)
		}
	}
}

// formatElements formats an array reply as recorder does.
func formatElements(reply any) string {
	var b strings.Builder
	for _, v := range reply.([]any) {
		fmt.Fprintf(&b, " %q", v)
	}
	return b.String()
}

// TestRedisReadsWrittenFile starts a real Redis with a file that Writer has written.
func TestRedisReadsWrittenFile(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "dump.rdb"))
	if err != nil {
		t.Fatal(err)
	}
	w := NewWriter(f, "redis-ver", "7.0.15", "ctime", "1700000000")
	values := map[string]string{"empty": "", "zeros": "00", "plus": "+1", "long": strings.Repeat("x", 100_000), "bin": string(randomBytes(300))}
	for _, n := range []string{"0", "-1", "127", "128", "-128", "-129", "32767", "32768", "-32769", "2147483647", "2147483648", "-2147483648", "9223372036854775807"} {
		values["n"+n] = n
	}
	for k, v := range values {
		putString(w, 0 /* db */, []byte(k), 0 /* expireAt */, []byte(v))
	}
	putString(w, 0, []byte("later"), 4102444800000, []byte("v"))
	putString(w, 0, []byte("gone"), 1, []byte("v"))
	w.Key(Key{DB: 3, Name: []byte("small"), ExpireAt: 0, Kind: Hash, Len: 2})
	w.Part([]byte("a"), []byte("1"))
	w.Part([]byte("b"), []byte("two"))
	w.Key(Key{DB: 3, Name: []byte("large"), ExpireAt: time.Now().Add(time.Hour).UnixMilli(), Kind: Hash, Len: 20_000})
	for i := range 20_000 {
		w.Part(fmt.Append(nil, "field", i), fmt.Append(nil, "value", i))
	}
	if err := errors.Join(w.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
	s := startRedis(t, dir)
	for k, v := range values {
		if got := s.do(t, "GET", k); got != v {
			t.Errorf("GET %s = %.60q, want %.60q", k, got, v)
		}
	}
	if got := s.do(t, "EXISTS", "gone"); got != int64(0) {
		t.Errorf("an expired key was loaded")
	}
	if got := s.do(t, "PEXPIRETIME", "later"); got != int64(4102444800000) {
		t.Errorf("PEXPIRETIME later = %v", got)
	}
	s.do(t, "SELECT", 3)
	if n := s.do(t, "HLEN", "large"); n != int64(20_000) {
		t.Errorf("HLEN large = %v", n)
	}
	if v := s.do(t, "HGET", "large", "field777"); v != "value777" {
		t.Errorf("HGET large field777 = %v", v)
	}
	if e := s.do(t, "OBJECT", "ENCODING", "small"); e != "listpack" {
		t.Errorf("encoding of a small hash: %v", e)
	}
}

// redisServer is a redis-server started by a test.
type redisServer struct {
	conn *respclient.Conn
	dir  string
}

// startRedis starts a redis-server, which loads dump.rdb from dir if it exists.
func startRedis(t *testing.T, dir string, args ...string) *redisServer {
	t.Helper()
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.Command(testkit.Need(t, "redis-server", "redis-server"), append([]string{
		"--bind", host, "--port", port, "--dir", dir, "--save", "", "--enable-debug-command", "yes",
	}, args...)...)
	var log bytes.Buffer
	cmd.Stdout = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-exited })
	testkit.Await(t, func(ctx context.Context) error {
		select {
		case <-exited:
			t.Fatalf("redis-server has exited:\n%s", &log)
		default:
		}
		_, err := respclient.Ask(ctx, addr, "PING")
		return err
	})
	return &redisServer{conn: respclient.NewConn(testkit.Dial(t, addr)), dir: dir}
}

// do sends a command and returns its reply as a string, an int64 or a []any.
func (s *redisServer) do(t *testing.T, words ...any) any {
	t.Helper()
	args := make([]string, len(words))
	for i, word := range words {
		args[i] = fmt.Sprint(word)
	}
	reply, err := s.conn.Call(args...)
	if err != nil {
		t.Fatalf("%.100q: %v", args, err)
	}
	return plainReply(reply)
}

func plainReply(reply respclient.Reply) any {
	switch reply.Kind {
	case ':':
		return reply.Int
	case '*':
		items := make([]any, len(reply.Items))
		for i, item := range reply.Items {
			items[i] = plainReply(item)
		}
		return items
	}
	return reply.Text
}

// dump saves the server's data with SAVE and returns the file.
func (s *redisServer) dump(t *testing.T) []byte {
	t.Helper()
	s.do(t, "SAVE")
	b, err := os.ReadFile(filepath.Join(s.dir, "dump.rdb"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}
