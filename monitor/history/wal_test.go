package history

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var nan = float32(math.NaN())

func sampleBlock() *block {
	return &block{
		start: 1_800_000_000, seconds: 4, names: []string{"cpu.user", "cpu.user2", "disk.vda.read", ""},
		values: [][]float32{{1, 2, nan, 4}, {nan, nan, nan, nan}, {-5, 0, 1e9, 7}, {0, 0, 0, 0}},
	}
}

// sameBlock compares two blocks, allowing for the rounding of stored values.
func sameBlock(a, b *block) bool {
	if a.start != b.start || a.seconds != b.seconds || !slices.Equal(a.names, b.names) || len(a.values) != len(b.values) {
		return false
	}
	return slices.EqualFunc(a.values, b.values, func(x, y []float32) bool {
		return slices.EqualFunc(x, y, func(p, q float32) bool {
			bothGaps := isGap(p) && isGap(q)
			return p == q || bothGaps || math.Abs(float64(p-q)) < 3e-4*math.Abs(float64(p))
		})
	})
}

func TestBlockRoundTrip(t *testing.T) {
	var e blockEncoder
	for _, b := range []*block{sampleBlock(), {start: -7, seconds: 1}} {
		got, err := decodeBlock(e.encode(nil, b))
		if err != nil || !sameBlock(got, b) {
			t.Errorf("%+v, %v; want %+v", got, err, b)
		}
	}
}

// A truncated block, and a block with an overlong name, are rejected.
func TestMalformedBlocks(t *testing.T) {
	var e blockEncoder
	good := e.encode(nil, sampleBlock())
	for i := range good {
		if _, err := decodeBlock(good[:i]); !errors.Is(err, errBlock) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
	long := sampleBlock()
	long.names[3] = strings.Repeat("x", maxBlockName+1)
	if _, err := decodeBlock(e.encode(nil, long)); !errors.Is(err, errBlock) {
		t.Errorf("a name of %d bytes: %v", maxBlockName+1, err)
	}
}

func FuzzDecodeBlock(f *testing.F) {
	var e blockEncoder
	f.Add(e.encode(nil, sampleBlock()))
	f.Add([]byte{0, 1, 1, 1, 0, 0, 255, 255})
	f.Fuzz(func(t *testing.T, in []byte) {
		b, err := decodeBlock(in)
		if err != nil {
			return
		}
		again, err := decodeBlock(e.encode(nil, b))
		if err != nil || !sameBlock(again, b) {
			t.Fatalf("%+v, again %+v, %v", b, again, err)
		}
	})
}

// framesOf returns the frames of an hour as "kind:payload ...".
func framesOf(t *testing.T, l *wal, hour int64) string {
	t.Helper()
	var out []string
	err := l.read(hour, func(kind byte, payload []byte) error {
		out = append(out, fmt.Sprintf("%d:%s", kind, payload))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(out, " ")
}

// Frames go into the file of their hour and are read back in order. The arguments of append are the
// unix second, the kind of the frame, and its payload.
func TestLog(t *testing.T) {
	dir := t.TempDir()
	l := openWAL(dir)
	must(t, l.sync()) // nothing was appended
	must(t, l.append(10, 2, []byte("a")))
	must(t, l.append(3599, 3, nil))
	must(t, l.append(3600, 2, []byte("b")))
	must(t, l.sync())
	if got := framesOf(t, l, 0); got != "2:a 3:" {
		t.Errorf("first hour %q", got)
	}
	if hours, err := l.hours(); err != nil || !slices.Equal(hours, []int64{0, 3600}) {
		t.Errorf("hours %v, %v", hours, err)
	}
	if !l.hasFileFor(5) || !l.hasFileFor(3700) || l.hasFileFor(7200) {
		t.Error("hasFileFor reports the wrong hours")
	}
	must(t, l.append(20, 2, []byte("late"))) // as after the clock was set back
	if got := framesOf(t, l, 0); got != "2:a 3: 2:late" {
		t.Errorf("first hour %q", got)
	}
	if got := framesOf(t, l, 99*3600); got != "" {
		t.Errorf("an hour without a file: %q", got)
	}
	must(t, l.remove(0))
	must(t, l.remove(0)) // deleted already
	must(t, l.append(30, 2, []byte("new")))
	if got := framesOf(t, l, 0); got != "2:new" {
		t.Errorf("after its removal %q", got)
	}
	must(t, l.close())
	must(t, l.close())
	must(t, l.appendBlock(sampleBlock()))
	must(t, l.close())
	if err := os.WriteFile(filepath.Join(dir, "head-x.log"), nil, 0o640); err != nil {
		t.Fatal(err)
	}
	// The three hours are 0, 3600 and the hour of sampleBlock. The file with the invalid name is
	// ignored.
	if hours, err := l.hours(); err != nil || len(hours) != 3 {
		t.Errorf("hours %v, %v", hours, err)
	}
	if err := l.append(1, 2, make([]byte, maxFrame+1)); err == nil {
		t.Error("no error for a frame that is too large")
	}
	stop := errors.New("stop")
	if err := l.read(0, func(byte, []byte) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("the reader's error is %v", err)
	}
	if _, err := openWAL(filepath.Join(dir, "none")).hours(); err == nil {
		t.Error("no error for a missing directory")
	}
	if err := openWAL(filepath.Join(dir, "none")).append(1, 2, nil); err == nil {
		t.Error("no error for a missing directory")
	}
}

// TestTornAtEveryByte truncates a log at each byte. The complete frames before the cut must be
// readable, and the next frame must be appended right after them.
func TestTornAtEveryByte(t *testing.T) {
	dir := t.TempDir()
	l := openWAL(dir)
	for _, s := range []string{"one", "two", "three"} {
		must(t, l.append(1, 2, []byte(s)))
	}
	must(t, l.close())
	path := filepath.Join(dir, "head-0.log")
	content, err := os.ReadFile(path)
	must(t, err)
	frameEnds := []int{0, 12, 24, 38} // a frame is 9 bytes longer than its payload
	if len(content) != frameEnds[3] {
		t.Fatalf("%d bytes", len(content))
	}
	want := []string{"", "2:one", "2:one 2:two", "2:one 2:two 2:three"}
	for cut := range len(content) + 1 {
		must(t, os.WriteFile(path, content[:cut], 0o640))
		n := 0
		for n < 3 && frameEnds[n+1] <= cut {
			n++
		}
		if got := framesOf(t, l, 0); got != want[n] {
			t.Fatalf("cut at %d: %q, want %q", cut, got, want[n])
		}
		must(t, l.append(1, 4, []byte("x")))
		if got := framesOf(t, l, 0); got != strings.TrimSpace(want[n]+" 4:x") {
			t.Fatalf("cut at %d, then one more: %q", cut, got)
		}
		must(t, l.close())
	}
}

func FuzzReadLog(f *testing.F) {
	dir := f.TempDir()
	l := openWAL(dir)
	for _, s := range []string{"one", ""} {
		if err := l.append(1, 2, []byte(s)); err != nil {
			f.Fatal(err)
		}
	}
	if err := l.close(); err != nil {
		f.Fatal(err)
	}
	content, err := os.ReadFile(filepath.Join(dir, "head-0.log"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(content)
	f.Add([]byte{255, 255, 255, 0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		total := 0
		size, err := readFrames(bytes.NewReader(b), func(_ byte, payload []byte) error {
			total += frameHeaderSize + len(payload) + frameChecksumSize
			return nil
		})
		if err != nil || size != int64(total) || total > len(b) {
			t.Fatalf("%d bytes of frames, size %d of %d: %v", total, size, len(b), err)
		}
	})
}
