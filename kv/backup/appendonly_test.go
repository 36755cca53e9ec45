package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// rdbPart returns an RDB file with one key and an auxiliary field.
func rdbPart(t *testing.T, field, value string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := rdb.NewWriter(&b, field, value)
	w.Key(rdb.Key{Name: []byte("balance"), Kind: rdb.String, Len: 1})
	w.Part([]byte("1"), nil)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// The RDB part of an append-only file lacks the later writes. Verify must refuse it, because it
// would otherwise be mistaken for the complete data.
func TestVerifyRefusesPartOfAppendOnlyFile(t *testing.T) {
	file := func(field, value string) []byte { return rdbPart(t, field, value) }
	const laterWrites = "*3\r\n$3\r\nSET\r\n$7\r\nbalance\r\n$3\r\n500\r\n"
	for _, c := range []struct {
		name string
		text []byte
		want error
	}{
		{"Redis 6", append(file("aof-preamble", "1"), laterWrites...), ErrAppendOnly},
		{"Redis 6, just rewritten", file("aof-preamble", "1"), nil},
		{"Redis 7", file("aof-base", "1"), ErrAppendOnly},
		{"only commands", []byte(laterWrites), ErrAppendOnly},
		{"an RDB file", file("aof-base", "0"), nil},
	} {
		if _, err := Verify(bytes.NewReader(c.text), nil); !errors.Is(err, c.want) || (c.want == nil && err != nil) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
}

// replay writes the parts to files, replays them, and returns the resulting keys as "db name=value
// expiry".
func replay(t *testing.T, skip bool, parts ...[]byte) (keys []string, done Replayed, err error) {
	t.Helper()
	var files []*os.File
	for i, p := range parts {
		f, err := os.Create(filepath.Join(t.TempDir(), fmt.Sprint("part", i)))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(p); err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	var out bytes.Buffer
	if done, err = FromAppendOnly(&out, files, skip); err != nil {
		return nil, done, err
	}
	_, _, err = Read(&out, func(k keyspace.Stored) error {
		keys = append(keys, fmt.Sprintf("%d %s=%s %d", k.DB, k.Name, value.Bytes(k.Value, make([]byte, 20)), k.ExpireAt))
		return nil
	})
	slices.Sort(keys)
	return keys, done, err
}

// Every layout of an append-only file gives the same keys, and an incomplete end is left out.
// Damaged files and unsupported contents are errors.
func TestFromAppendOnly(t *testing.T) {
	past, later := fmt.Sprint(time.Now().Add(-time.Hour).UnixMilli()), fmt.Sprint(time.Now().Add(time.Hour).UnixMilli())
	laterWrites := encodeCommand(nil, "SELECT", "0")
	laterWrites = encodeCommand(laterWrites, "INCRBY", "balance", "499")
	// The key was alive when these commands were written, although its first expiry time has passed
	// by the time they are replayed.
	laterWrites = encodeCommand(laterWrites, "SET", "session", "5", "PXAT", past)
	laterWrites = encodeCommand(laterWrites, "INCR", "session")
	laterWrites = encodeCommand(laterWrites, "PEXPIREAT", "session", later)
	laterWrites = encodeCommand(laterWrites, "SELECT", "3")
	laterWrites = encodeCommand(laterWrites, "MULTI")
	laterWrites = encodeCommand(laterWrites, "SET", "a", "1")
	laterWrites = encodeCommand(laterWrites, "EXEC")
	want := []string{"0 balance=500 0", "0 session=6 " + later, "3 a=1 0"}
	unfinished := encodeCommand(encodeCommand(laterWrites, "MULTI"), "SET", "a", "2")
	for name, parts := range map[string][][]byte{
		"Redis 6":                {append(rdbPart(t, "aof-preamble", "1"), laterWrites...)},
		"Redis 7":                {rdbPart(t, "aof-base", "1"), laterWrites},
		"only commands":          {encodeCommand(nil, "SET", "balance", "1"), laterWrites},
		"truncated last command": {rdbPart(t, "aof-base", "1"), append(slices.Clone(laterWrites), "*3\r\n$3\r\nSET\r\n$1"...)},
		"unfinished transaction": {rdbPart(t, "aof-base", "1"), unfinished},
	} {
		got, done, err := replay(t, false /* skip */, parts...)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v, want %q", name, got, err, want)
		}
		if rest := len(parts[len(parts)-1]) - len(laterWrites); len(parts) > 1 && done.CutOff != int64(rest) {
			t.Errorf("%s: %d bytes are left out, want %d", name, done.CutOff, rest)
		}
	}
	for name, c := range map[string]struct {
		parts [][]byte
		want  error
	}{
		"damage":                 {[][]byte{append(slices.Clone(laterWrites), "garbage\r\n"...)}, ErrCommands},
		"a module":               {[][]byte{encodeCommand(slices.Clone(laterWrites), "JSON.SET", "a", "$", "1")}, ErrUnsupported},
		"truncated earlier part": {[][]byte{laterWrites[:len(laterWrites)-1], laterWrites}, ErrFormat},
		"database 16":            {[][]byte{encodeCommand(nil, "SELECT", "16")}, ErrUnsupported},
	} {
		if _, _, err := replay(t, false /* skip */, c.parts...); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	if got, done, err := replay(t, true /* skip */, rdbPart(t, "aof-base", "1"), encodeCommand(laterWrites, "JSON.SET", "a", "$", "1")); err != nil || !slices.Equal(got, want) || len(done.Skipped) != 1 {
		t.Errorf("without the command of a module: %q, %+v, %v", got, done, err)
	}
}

// The parts are found from the manifest, from any part, or from a directory above them, and
// superseded parts (type h) are left out.
func TestAppendOnlyParts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "appendonlydir")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	manifest := filepath.Join(dir, "my aof.manifest")
	list := "file \"my aof.1.base.rdb\" seq 1 type b\nfile old.aof seq 1 type h\r\nfile \"my aof.2.incr.aof\" seq 2 type i\nfile x.3.incr.aof seq 3 type i startoffset 12\n"
	if err := os.WriteFile(manifest, []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}
	incremental := filepath.Join(dir, "my aof.2.incr.aof")
	if err := os.WriteFile(incremental, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	want := []string{filepath.Join(dir, "my aof.1.base.rdb"), incremental, filepath.Join(dir, "x.3.incr.aof")}
	for _, path := range []string{dir, filepath.Dir(dir), manifest, incremental} {
		if got, err := AppendOnlyParts(path); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
	if err := os.Remove(manifest); err != nil {
		t.Fatal(err)
	}
	if _, err := AppendOnlyParts(incremental); !errors.Is(err, ErrFormat) {
		t.Errorf("a part without its manifest: %v", err)
	}
	for _, line := range []string{"file ../x type b", "file x type q", "what", "file"} {
		if _, err := parseManifest(dir, line); !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), line) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
