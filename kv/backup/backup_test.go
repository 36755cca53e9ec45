package backup

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// store is an engine that runs the commands of a test.
type store struct {
	*engine.Engine
	t   testing.TB
	now int64 // log time, unix ms
}

func newStore(t testing.TB) *store {
	return &store{Engine: engine.New(engine.Options{}), t: t, now: time.Now().UnixMilli()}
}

// do runs a command in database db and returns its encoded reply. An error reply fails the test.
func (s *store) do(db uint8, words ...string) string {
	s.t.Helper()
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	return s.run(db, args)
}

func (s *store) run(db uint8, args [][]byte) string {
	s.t.Helper()
	var out engine.Replies
	s.Apply(engine.Stamp{UnixMilli: s.now}, []engine.Command{{DB: db, Proto: 2, Args: args}}, &out)
	reply := string(out.At(0))
	if strings.HasPrefix(reply, "-") {
		s.t.Fatalf("%.60q: %s", args, reply)
	}
	return reply
}

// fill creates values of all types, small and large, in every database.
func (s *store) fill() {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range testkit.Cases(600, 6000) {
		db := uint8(i % keyspace.Databases)
		s.do(db, "SET", fmt.Sprintf("s%d", i), strings.Repeat("v", r.IntN(200)))
		s.do(db, "SET", fmt.Sprintf("n%d", i), fmt.Sprint(r.Int64()))
		s.do(db, "HSET", fmt.Sprintf("h%d", i%20), fmt.Sprintf("f%d", i), fmt.Sprint(i))
		s.do(db, "RPUSH", fmt.Sprintf("l%d", i%20), fmt.Sprint(i))
		s.do(db, "SADD", fmt.Sprintf("m%d", i%20), fmt.Sprint(i))
		s.do(db, "ZADD", fmt.Sprintf("z%d", i%20), fmt.Sprint(i), fmt.Sprintf("f%d", i))
		if i%7 == 0 {
			s.do(db, "PEXPIRE", fmt.Sprintf("s%d", i), fmt.Sprint(1000*(i+100)))
		}
	}
	s.do(0, "SET", "big", strings.Repeat("0123456789abcdef", 5<<16)) // 5 MiB
	for i := range 2500 {                                            // more than two parts of a payload
		s.do(1, "HSET", "wide", fmt.Sprintf("field%d", i), strings.Repeat("x", 1000))
	}
	s.do(2, "SET", "", "the empty name")
	s.do(2, "ONCE", "token", "60000", "INCR", "once")
}

// backup returns a backup of the store.
func (s *store) backup() []byte {
	s.t.Helper()
	snap := s.Snapshot()
	defer snap.Close()
	var state, out bytes.Buffer
	if _, err := snap.WriteTo(&state); err != nil {
		s.t.Fatal(err)
	}
	if err := Write(&out, testHead, &state); err != nil {
		s.t.Fatal(err)
	}
	return out.Bytes()
}

var testHead = Head{Created: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Cluster: "c", Node: "n1", Program: "v1", Index: 42, Term: 3, Level: 3}

// contents lists every key with its expiry and value, regardless of version and encoding.
func (s *store) contents() []string {
	s.t.Helper()
	snap := s.Snapshot()
	defer snap.Close()
	var state bytes.Buffer
	if _, err := snap.WriteTo(&state); err != nil {
		s.t.Fatal(err)
	}
	var list []string
	_, err := keyspace.Walk(&state, func(k keyspace.Stored) error {
		list = append(list, describeKey(k.DB, k.Name, k.ExpireAt, k.Value))
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	slices.Sort(list)
	return list
}

// quoteOrSum quotes a short element, and returns the length and checksum of a long one.
func quoteOrSum(element []byte) string {
	if len(element) > 500 {
		return fmt.Sprintf("(%d bytes, CRC %08x)", len(element), crc32.ChecksumIEEE(element))
	}
	return strconv.Quote(string(element))
}

// describeKey returns a key as one line of text. The elements of unordered types are sorted.
func describeKey(db uint8, name []byte, expireAt int64, v value.Value) string {
	kind := v.Type().RDB
	var elements []string
	v.EachElement(func(a, b []byte) bool {
		s := quoteOrSum(a)
		if kind == rdb.Hash || kind == rdb.HashTTL || kind == rdb.SortedSet {
			s += "=" + quoteOrSum(b)
		}
		elements = append(elements, s)
		return true
	})
	if kind != rdb.List {
		slices.Sort(elements)
	}
	return fmt.Sprintf("%d %q %d %s %s", db, name, expireAt, v.Type().Name, strings.Join(elements, " "))
}

// load loads a file as pingd restore does.
func (s *store) load(file []byte) {
	s.t.Helper()
	err := Load(bytes.NewReader(file), nil, func(payload []byte, _ bool) error {
		if len(payload) > 16<<20 {
			s.t.Fatalf("payload of %d bytes", len(payload))
		}
		s.run(0, [][]byte{[]byte("PINGD.LOAD"), payload})
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func expectSameKeys(t *testing.T, got, want []string) {
	t.Helper()
	if len(got) != len(want) {
		t.Errorf("%d keys, want %d", len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("key %d: %.200s\nwant   %.200s", i, got[i], want[i])
		}
	}
}

// TestBackupAndRestore checks that a backup, and an RDB file that was converted from it, restore
// the same keys.
func TestBackupAndRestore(t *testing.T) {
	s := newStore(t)
	s.fill()
	want := s.contents()
	file := s.backup()

	report, err := Verify(iotest.HalfReader(bytes.NewReader(file)), nil)
	if err != nil {
		t.Fatal(err)
	}
	if !report.Backup || report.Head != testHead || report.Keys != len(want) || report.Databases != keyspace.Databases || report.Bytes != int64(len(file)) {
		t.Errorf("report %+v", report)
	}
	if text := report.Origin(); text != "backup made by node n1 at 2026-01-02T03:04:05Z, log index 42" {
		t.Errorf("origin: %s", text)
	}
	fromBackup := newStore(t)
	fromBackup.load(file)
	expectSameKeys(t, fromBackup.contents(), want)

	var dump bytes.Buffer
	converted, err := ToRDB(&dump, bytes.NewReader(file), nil)
	keys := converted.Keys
	if err != nil || keys != len(want) {
		t.Fatalf("ToRDB: %d keys, %v", keys, err)
	}
	report, err = Verify(bytes.NewReader(dump.Bytes()), nil)
	if err != nil || report.Backup || report.Keys != len(want) || !report.RDB.Summed {
		t.Fatalf("report %+v, %v", report, err)
	}
	if !strings.HasPrefix(report.Origin(), "RDB file of version 9, written by Redis 7.0.15") {
		t.Errorf("origin: %s", report.Origin())
	}
	fromRDB := newStore(t)
	fromRDB.load(dump.Bytes())
	expectSameKeys(t, fromRDB.contents(), want)
}

// TestEveryDamageIsFound flips bits in each byte of a backup, and truncates the backup at each
// byte. Read must detect every case.
func TestEveryDamageIsFound(t *testing.T) {
	s := newStore(t)
	s.do(0, "SET", "a", "1")
	s.do(3, "HSET", "h", "f", "v", "g", "w")
	s.do(3, "SET", "long", strings.Repeat("x", 300), "PX", "99999")
	file := s.backup()
	discard := func(keyspace.Stored) error { return nil }
	for i := range file {
		for n := range testkit.Cases(2, 8) {
			bit := (i + 3*n) % 8
			file[i] ^= 1 << bit
			if _, _, err := Read(bytes.NewReader(file), discard); err == nil {
				t.Fatalf("no error after flipping bit %d of byte %d of %d", bit, i, len(file))
			}
			file[i] ^= 1 << bit
		}
		if _, _, err := Read(bytes.NewReader(file[:i]), discard); !errors.Is(err, ErrFormat) {
			t.Fatalf("cut after %d bytes: %v", i, err)
		}
	}
	newer := bytes.Clone(file)
	newer[len(magic)] = Version + 1
	if _, _, err := Read(bytes.NewReader(newer), discard); !errors.Is(err, ErrVersion) {
		t.Errorf("a newer version: %v", err)
	}
	if _, err := Verify(strings.NewReader("something else"), nil); !errors.Is(err, ErrFormat) {
		t.Errorf("another file: %v", err)
	}
	if _, err := Verify(strings.NewReader(""), nil); !errors.Is(err, ErrFormat) {
		t.Errorf("an empty file: %v", err)
	}
	if _, err := Verify(iotest.ErrReader(os.ErrPermission), nil); !errors.Is(err, os.ErrPermission) {
		t.Errorf("a file that cannot be read: %v", err)
	}
}

// The version of a backup tells a release whether it supports everything that the backup may
// contain. Release 0.1 supports version 1, so backups of the log formats that it could write must
// have that version.
func TestVersionOfBackup(t *testing.T) {
	s := newStore(t)
	s.do(0, "SET", "a", "1")
	snap := s.Snapshot()
	defer snap.Close()
	var state bytes.Buffer
	if _, err := snap.WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	for level, want := range map[uint8]uint8{0: 1, 1: 1, 2: 1, 3: 3, 4: 4, Version + 1: Version} {
		var file bytes.Buffer
		if err := Write(&file, Head{Level: level}, bytes.NewReader(state.Bytes())); err != nil {
			t.Fatal(err)
		}
		head, scanned, err := Read(bytes.NewReader(file.Bytes()), func(keyspace.Stored) error { return nil })
		if got := file.Bytes()[len(magic)]; err != nil || got != want || head.Level != want || scanned.Keys != 1 {
			t.Errorf("level %d: version %d, want %d; read as %+v, %v", level, got, want, head, err)
		}
	}
}

// TestUnsupported reads a file with contents that the store does not support.
func TestUnsupported(t *testing.T) {
	file := []byte("REDIS0010" +
		"\xfe\x00" + // database 0
		"\x00\x01s\x01v" + "\x01\x01l\x01\x01e" + "\x02\x01t\x01\x01m" + "\x03\x01z\x01\x01m\x011" + // a string, a list, a set and a sorted set
		"\x07\x01m\x01\x00" + // a module value without data
		"\xf5\x03lib" + // a function library
		"\xfe\x10" + "\x00\x01s\x01v" + // database 16
		"\xfe\x0f" + "\xfc\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04\x01h\x01\x01f\x01v" + // database 15: a hash that has expired
		"\xff" + "\x00\x00\x00\x00\x00\x00\x00\x00") // the end, without a checksum
	report, err := Verify(bytes.NewReader(file), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"1 key: in database 16; the store has 0 to 15", "1 key: module value"}
	if got := report.UnsupportedList(); !slices.Equal(got, want) {
		t.Errorf("unsupported %q", got)
	}
	if !slices.Equal(report.Libraries, []string{"lib"}) {
		t.Errorf("libraries %q", report.Libraries)
	}
	if report.Keys != 5 || report.Expired != 1 {
		t.Errorf("report %+v", report)
	}
	if got := report.Contents(); got != "5 keys in 2 databases (hash 1, list 1, set 1, string 1, zset 1), 1 of them expired, and 1 library of functions" {
		t.Errorf("contents: %s", got)
	}
	if !strings.Contains(report.Origin(), "without a checksum") {
		t.Errorf("origin: %s", report.Origin())
	}
	s := newStore(t)
	s.load(file)
	expectSameKeys(t, s.contents(), []string{`0 "l" 0 list "e"`, `0 "s" 0 string "v"`, `0 "t" 0 set "m"`, `0 "z" 0 zset "m"="1"`})
}

// TestFilesOfRedis8AndValkey reads files of Redis 8 and Valkey 9.
func TestFilesOfRedis8AndValkey(t *testing.T) {
	const end = "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for _, c := range []struct {
		file, origin string
		unsupported  []string
		contents     []string
	}{
		{
			// A string s, and a hash h (type 0x16) with an expiring field.
			"VALKEY080\xfa\x0avalkey-ver\x059.0.1\xfe\x00" + "\x00\x01s\x01v" + "\x16\x01h\x01\x01f\x01v\x01\x00\x00\x00\x00\x10\x00\x00" + end,
			"RDB file of version 80, written by Valkey 9.0.1, without a checksum",
			nil,
			[]string{`0 "h" 0 hash "f"="\x01\x00\x00\x00\x00\x10\x00\x00v"`, `0 "s" 0 string "v"`},
		},
		{
			// A string s, preceded by data of a module (opcode 0xf3).
			"REDIS0013\xfa\x09redis-ver\x058.6.0\xfe\x00" + "\xf3\x01\x01\x02\x03\x04\x00\x00\x01s\x01v" + end,
			"RDB file of version 13, written by Redis 8.6.0, without a checksum",
			[]string{"1 key: additional module data"},
			[]string{`0 "s" 0 string "v"`},
		},
	} {
		report, err := Verify(strings.NewReader(c.file), nil)
		if err != nil {
			t.Fatalf("%.9s: %v", c.file, err)
		}
		if got := report.Origin(); got != c.origin {
			t.Errorf("%.9s: origin %s", c.file, got)
		}
		if got := report.UnsupportedList(); !slices.Equal(got, c.unsupported) {
			t.Errorf("%.9s: unsupported %q", c.file, got)
		}
		s := newStore(t)
		s.load([]byte(c.file))
		expectSameKeys(t, s.contents(), c.contents)
	}
	if _, err := Verify(strings.NewReader("REDIS0014\x1c\x01s"+end), nil); !errors.Is(err, rdb.ErrVersion) || !strings.Contains(err.Error(), "opcode 28") {
		t.Errorf("an array of Redis 8.8: %v", err)
	}
}

// TestIgnoredKeys checks that ignored keys are neither counted nor loaded.
func TestIgnoredKeys(t *testing.T) {
	s := newStore(t)
	s.do(0, "SET", "lease", "1", "PX", "99999")
	s.do(0, "SET", "data", "1")
	ignore := func(db uint8, name []byte, at int64) bool { return db == 0 && string(name) == "lease" && at != 0 }
	report, err := Verify(bytes.NewReader(s.backup()), ignore)
	if err != nil || report.Keys != 1 {
		t.Errorf("%d keys, %v", report.Keys, err)
	}
	payloads := 0
	err = Load(bytes.NewReader(s.backup()), ignore, func(p []byte, ordered bool) error {
		payloads++
		if bytes.Contains(p, []byte("lease")) || ordered {
			t.Errorf("payload %q, ordered %v", p, ordered)
		}
		return nil
	})
	if err != nil || payloads != 1 {
		t.Errorf("%d payloads, %v", payloads, err)
	}
}

// TestTooLargeElement reads a hash with a field that is too large for one command.
func TestTooLargeElement(t *testing.T) {
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
	var file bytes.Buffer
	w := rdb.NewWriter(&file)
	w.Key(rdb.Key{Name: []byte("fine"), Kind: rdb.String, Len: 1})
	w.Part(make([]byte, maxElement+1), nil) // loaded in parts
	w.Key(rdb.Key{Name: []byte("h"), Kind: rdb.Hash, Len: 1})
	w.Part([]byte("f"), make([]byte, maxElement+1))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	report, err := Verify(&file, nil)
	if err != nil || report.TooLarge != `"h" of database 0` {
		t.Errorf("too large: %q, %v", report.TooLarge, err)
	}
}

// TestLargeValuesAreOrdered checks that payloads that continue a value are marked as ordered. A
// payload has about 1 MiB, so a string of 5 MiB needs at least five, and all but the first continue
// it.
func TestLargeValuesAreOrdered(t *testing.T) {
	s := newStore(t)
	s.do(0, "SET", "a", strings.Repeat("x", 5<<20))
	var order []bool
	if err := Load(bytes.NewReader(s.backup()), nil, func(_ []byte, ordered bool) error {
		order = append(order, ordered)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if len(order) < 5 || order[0] || slices.Contains(order[1:], false) {
		t.Errorf("ordered: %v", order)
	}
	stop := errors.New("stop")
	if err := Load(bytes.NewReader(s.backup()), nil, func([]byte, bool) error { return stop }); err != stop {
		t.Errorf("error of send: %v", err)
	}
}

// TestExpiredLargeValueIsSkippedCompletely checks that the later parts of an expired value are not
// appended to the store's current value of the same key.
func TestExpiredLargeValueIsSkippedCompletely(t *testing.T) {
	old := newStore(t)
	old.do(0, "SET", "a", strings.Repeat("old", 1<<20), "PX", "1000")
	for i := range 3000 {
		old.do(0, "HSET", "h", fmt.Sprintf("old%d", i), strings.Repeat("x", 1000))
	}
	old.do(0, "PEXPIRE", "h", "1000")
	old.do(0, "SET", "b", strings.Repeat("stays", 1<<20))
	old.do(0, "SET", "small", "1", "PX", "1000")
	old.do(0, "SET", "later", strings.Repeat("later", 1<<20), "PX", "99999")
	current := newStore(t)
	current.now = old.now + 2000
	current.do(0, "SET", "a", "new")
	current.do(0, "HSET", "h", "f", "new")
	err := Load(bytes.NewReader(old.backup()), nil, func(payload []byte, ordered bool) error {
		reply := current.run(0, [][]byte{[]byte("PINGD.LOAD"), payload})
		// PINGD.LOAD replies with an array of three counts. The second is the number of keys that
		// it skipped because they have expired.
		if expiredCount := strings.Split(reply, "\r\n")[2]; ordered && expiredCount != ":0" {
			return ErrExpired
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	// Each row is the expected reply, followed by the command.
	for _, c := range [][]string{
		{"$3\r\nnew\r\n", "GET", "a"},
		{":1\r\n", "HLEN", "h"},
		{":5242880\r\n", "STRLEN", "b"},
		{":0\r\n", "EXISTS", "small"},
		{":5242880\r\n", "STRLEN", "later"},
	} {
		if got := current.do(0, c[1:]...); got != c[0] {
			t.Errorf("%s: %.100q, want %q", c[1:], got, c[0])
		}
	}
}

func FuzzRead(f *testing.F) {
	s := newStore(f)
	s.do(0, "SET", "a", "1")
	s.do(3, "HSET", "h", "f", "v")
	f.Add(s.backup())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, err := Read(bytes.NewReader(b), func(keyspace.Stored) error { return nil })
		if err != nil && !errors.Is(err, ErrFormat) && !errors.Is(err, ErrVersion) {
			t.Fatalf("unexpected kind of error: %v", err)
		}
	})
}
