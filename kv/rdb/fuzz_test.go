package rdb

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// FuzzRead checks that Read handles arbitrary input without a panic, fails only with its documented
// errors, and gives the same result however the input is split into reads.
func FuzzRead(f *testing.F) {
	// The seeds are small files with one key each. The first argument is the RDB version.
	f.Add(encodeFile(9, encodeKey(typeString, "k", encodeString("v"))))
	f.Add(encodeFile(10, encodeKey(typeHashListpack, "k", encodeString(string(listpack([]byte{0x81, 'f'}, []byte{5}))))))
	f.Add(encodeFile(6, encodeKey(typeHashZiplist, "k", encodeString(string(ziplist([]byte{1, 'f'}, []byte{0xf2}))))))
	f.Add(encodeFile(2, encodeKey(typeHashZipmap, "k", encodeString("\x01\x01a\x01\x00b\xff"))))
	f.Add(encodeFile(12, encodeKey(typeHashTTL, "k", append(make([]byte, 8), 1, 0, 1, 'f', 1, 'v'))))
	f.Add(encodeFile(9, []byte{typeString, 1, 'k', 0xc3, 3, 5, 0, 'a', 0x20})) // a string compressed with LZF
	f.Add(encodeFile(80, encodeKey(valkeyTypeHashTTL, "k", append([]byte{1, 1, 'f', 1, 'v'}, make([]byte, 8)...))))
	f.Add(encodeFile(14, []byte{opMeta, 1, 1, 2, 3, 4, 2, 7, 0}, encodeKey(typeString, "k", encodeString("v"))))
	f.Fuzz(func(t *testing.T, b []byte) {
		// Almost every input fails the checksum, so also read its body with a valid header and footer.
		const headerSize = len("REDIS0009")
		const footerSize = 1 + 8 // the EOF opcode and the checksum
		all := [][]byte{b}
		if len(b) > headerSize+footerSize {
			for _, version := range []int{10, maxRedisVersion, maxValkeyVersion} {
				all = append(all, encodeFile(version, b[headerSize:len(b)-footerSize]))
			}
		}
		for _, in := range all {
			atOnce := &recorder{}
			info, err := Read(bytes.NewReader(in), atOnce)
			if err == nil && info.Bytes > int64(len(in)) {
				t.Fatalf("read %d of %d bytes", info.Bytes, len(in))
			}
			if err != nil && !errors.Is(err, ErrFormat) && !errors.Is(err, ErrVersion) && !errors.Is(err, ErrChecksum) {
				t.Fatalf("unexpected kind of error: %v", err)
			}
			// The result does not depend on the size of the reads.
			byteByByte := &recorder{}
			_, byteErr := Read(iotest.OneByteReader(bytes.NewReader(in)), byteByByte)
			if fmt.Sprint(err) != fmt.Sprint(byteErr) || fmt.Sprint(atOnce.lines) != fmt.Sprint(byteByByte.lines) {
				t.Fatalf("read byte by byte: %v, at once: %v", byteErr, err)
			}
		}
	})
}

// TestRoundTrip writes random keys and reads them back.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var out bytes.Buffer
		var want []string
		w := NewWriter(&out, "a", "b")
		text := rapid.OneOf(rapid.SliceOf(rapid.Byte()), rapid.Map(rapid.Int64(), func(n int64) []byte { return fmt.Append(nil, n) }))
		for range rapid.IntRange(0, 20).Draw(t, "keys") {
			name, db := text.Draw(t, "name"), rapid.Uint64Range(0, 70).Draw(t, "db")
			at := rapid.Int64Range(0, 1<<50).Draw(t, "expiry")
			until := ""
			if at != 0 {
				until = fmt.Sprintf(" until %d", at)
			}
			if rapid.Bool().Draw(t, "hash") {
				fields := rapid.SliceOfN(text, 1, 9).Draw(t, "fields")
				w.Key(Key{DB: db, Name: name, ExpireAt: at, Kind: Hash, Len: uint64(len(fields))})
				line := fmt.Sprintf("db%d hash %q%s:", db, name, until)
				for i, f := range fields {
					w.Part(f, fields[len(fields)-1-i])
					line += fmt.Sprintf(" %q=%q", f, fields[len(fields)-1-i])
				}
				want = append(want, line)
				continue
			}
			value := text.Draw(t, "value")
			putString(w, db, name, at, value)
			want = append(want, fmt.Sprintf("db%d string %q%s: %q", db, name, until, value))
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		got := &recorder{}
		if _, err := Read(&out, got); err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(got.lines) != fmt.Sprint(want) {
			t.Fatalf("read %q\nwant %q", got.lines, want)
		}
	})
}

// failingWriter is a writer that fails after n bytes.
type failingWriter struct{ n int }

var errFull = errors.New("disk full")

func (e *failingWriter) Write(p []byte) (int, error) {
	e.n -= len(p)
	if e.n < 0 {
		return 0, errFull
	}
	return len(p), nil
}

func TestWriterReportsErrors(t *testing.T) {
	w := NewWriter(&failingWriter{100_000})
	for range 10 {
		putString(w, 0, []byte("k"), 0, make([]byte, 50_000))
	}
	if err := w.Close(); !errors.Is(err, errFull) || !errors.Is(w.Err(), errFull) {
		t.Errorf("Close = %v", err)
	}
	w = NewWriter(io.Discard)
	w.Key(Key{DB: 0, Name: []byte("h"), ExpireAt: 0, Kind: Hash, Len: 2})
	w.Part([]byte("a"), []byte("b"))
	if err := w.Close(); err == nil {
		t.Error("no error for a hash with one field too few")
	}
	w = NewWriter(io.Discard)
	w.Key(Key{DB: 0, Name: []byte("h"), ExpireAt: 0, Kind: Hash, Len: 1})
	putString(w, 0, []byte("s"), 0, nil)
	if err := w.Close(); err == nil {
		t.Error("no error for a hash without its field")
	}
}

// failingVisitor is a visitor that returns an error from the method that failAt names.
type failingVisitor struct {
	recorder
	failAt string
}

var errVisitor = errors.New("enough")

func (f *failingVisitor) Key(k Key) error {
	if f.failAt == "key" {
		return errVisitor
	}
	return f.recorder.Key(k)
}

func (f *failingVisitor) Part(a, b []byte) error {
	if f.failAt == "part" {
		return errVisitor
	}
	return f.recorder.Part(a, b)
}

func (f *failingVisitor) End() error {
	if f.failAt == "end" {
		return errVisitor
	}
	return f.recorder.End()
}

func TestVisitorErrorStopsRead(t *testing.T) {
	for _, at := range []string{"key", "part", "end"} {
		in := encodeFile(10, encodeKey(typeHashListpack, "k", encodeString(string(listpack([]byte{0x81, 'f'}, []byte{5})))))
		if _, err := Read(bytes.NewReader(in), &failingVisitor{failAt: at}); err != errVisitor {
			t.Errorf("at %s: %v", at, err)
		}
	}
	if _, err := Read(iotest.ErrReader(errFull), &recorder{}); !errors.Is(err, errFull) {
		t.Errorf("error of the reader: %v", err)
	}
}

// zeroFile is a file with a huge string of zeros, which are generated while reading.
type zeroFile struct {
	header *bytes.Reader
	left   int64
}

func (h *zeroFile) Read(p []byte) (int, error) {
	if h.header.Len() > 0 {
		return h.header.Read(p)
	}
	n := min(int64(len(p)), h.left)
	h.left -= n
	if n == 0 {
		return 0, io.EOF
	}
	clear(p[:n])
	return int(n), nil
}

// TestMemoryIsBounded checks that the values of modules are not kept in memory, and that false
// lengths allocate nothing.
func TestMemoryIsBounded(t *testing.T) {
	allocatedBy := func(f func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	const size = 200 << 20
	// The file has one module value, which contains a string of 200 MB and then breaks off. The byte
	// 0x80 announces a length of 32 bits.
	moduleValue := []byte{1, moduleString, 0x80, size >> 24, size >> 16 & 255, size >> 8 & 255, size & 255}
	header := append([]byte("REDIS0010"), encodeKey(typeModule2, "m", moduleValue)...)
	n := allocatedBy(func() {
		_, err := Read(&zeroFile{header: bytes.NewReader(header), left: size + 6}, &recorder{})
		if !errors.Is(err, ErrFormat) {
			t.Errorf("a value that is cut short: %v", err)
		}
	})
	if n > 8<<20 {
		t.Errorf("skipping %d MB allocated %d MB", size>>20, n>>20)
	}
	for _, claim := range [][]byte{
		{typeString, 0x80, 255, 255, 255, 255},                                  // a name of 4 GB
		{typeString, 1, 'k', 0xc3, 2, 0x80, 255, 255, 255, 255},                 // LZF of 4 GB
		append([]byte{typeHash, 1, 'k', 0x81}, bytes.Repeat([]byte{255}, 8)...), // a hash of 2^64-1 fields
	} {
		if n := allocatedBy(func() { _, _ = Read(bytes.NewReader(encodeFile(9, claim)), &recorder{}) }); n > 8<<20 {
			t.Errorf("the false length in %x allocated %d MB", claim, n>>20)
		}
	}
}

// FuzzReadFunctionDump reads arbitrary bytes with a valid footer. Libraries that are accepted must
// survive another round trip.
func FuzzReadFunctionDump(f *testing.F) {
	const source = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
	f.Add(AppendFunctionDump(nil, []string{source, "2"}))
	f.Add(appendFooter([]byte("\xf6\x01l\x03LUA\x01\x01d\x04code"), 0)) // the format of Redis 7.0's release candidates
	f.Add(appendFooter([]byte("\x00\x01v"), 0))                         // a string instead of a library
	f.Fuzz(func(t *testing.T, b []byte) {
		b = appendFooter(b[:max(0, len(b)-dumpFooterSize)], 0)
		sources, err := ReadFunctionDump(b)
		if err != nil {
			if !errors.Is(err, ErrFormat) && !errors.Is(err, ErrNoFunction) {
				t.Fatal(err)
			}
			return
		}
		texts := make([]string, len(sources))
		for i, s := range sources {
			texts[i] = string(s)
		}
		again, err := ReadFunctionDump(AppendFunctionDump(nil, texts))
		if err != nil || len(again) != len(sources) {
			t.Fatalf("%d of %d libraries, %v", len(again), len(sources), err)
		}
	})
}
