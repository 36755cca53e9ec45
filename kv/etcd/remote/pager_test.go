package remote

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pingd/kv/engine/mvcc"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// sortedKeys serves ranges from a sorted slice, and records what they would cost etcd.
type sortedKeys struct {
	kvs []*mvcc.KeyValue

	requests int
	counted  int // the keys in all requested ranges
}

func newSortedKeys(values map[string][]byte) *sortedKeys {
	s := &sortedKeys{}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		s.kvs = append(s.kvs, &mvcc.KeyValue{Key: []byte(key), Value: values[key]})
	}
	return s
}

func (s *sortedKeys) read(r mvcc.KeyRange, limit int64) (*mvcc.RangeResult, error) {
	find := func(key []byte) int {
		i, _ := slices.BinarySearchFunc(s.kvs, key, func(kv *mvcc.KeyValue, key []byte) int { return bytes.Compare(kv.Key, key) })
		return i
	}
	inRange := s.kvs[find(r.Key):]
	if !bytes.Equal(r.End, []byte{0}) {
		inRange = s.kvs[find(r.Key):find(r.End)]
	}
	s.requests++
	s.counted += len(inRange)
	page := inRange[:min(int(limit), len(inRange))]
	size := 0
	for _, kv := range page {
		size += len(kv.Key) + len(kv.Value)
	}
	if size > maxResponse {
		return nil, errPageTooLarge
	}
	return &mvcc.RangeResult{KVs: page, More: len(page) < len(inRange), Count: int64(len(inRange))}, nil
}

// readAll returns an error unless the pager yields exactly the keys of s.
func (s *sortedKeys) readAll() error {
	var got []*mvcc.KeyValue
	for kv, err := range allKeys(s.read) {
		if err != nil {
			return err
		}
		got = append(got, kv)
	}
	if !slices.Equal(got, s.kvs) {
		return fmt.Errorf("read %d keys, which are not the %d keys of the source", len(got), len(s.kvs))
	}
	return nil
}

func TestPagerReadsEveryKeyOnce(t *testing.T) {
	large := make([]byte, pageBytes) // makes pages short, so that few keys suffice to narrow a range
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 'a', 0xfe, 0xff}), 1, 5)
		values := map[string][]byte{}
		for _, k := range rapid.SliceOfN(key, rapid.SampledFrom([]int{0, 100}).Draw(t, "minimum"), 200).Draw(t, "keys") {
			values[string(k)] = large[:rapid.SampledFrom([]int{0, len(large) / 3, len(large)}).Draw(t, "size")]
		}
		if err := newSortedKeys(values).readAll(); err != nil {
			t.Fatal(err)
		}
	})
}

// Asking for the rest of the keyspace each time would make etcd count each of these keys 50 times.
func TestPagerCostIsLinear(t *testing.T) {
	const keys = 100_000
	for name, key := range map[string]func(i int) string{
		"numbers":    func(i int) string { return fmt.Sprintf("/registry/pods/default/%07d", i) },
		"hashes":     func(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) },
		"long names": func(i int) string { return fmt.Sprintf("/%d/%s/%d", i%3, strings.Repeat("x", 100), i) },
	} {
		values := make(map[string][]byte, keys)
		for i := range keys {
			values[key(i)] = nil
		}
		source := newSortedKeys(values)
		if err := source.readAll(); err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %d requests, each key counted %d times", name, source.requests, source.counted/keys)
		if source.counted > 20*keys || source.requests > 4*keys/maxPageKeys {
			t.Errorf("%s: %d requests counted %d keys", name, source.requests, source.counted)
		}
	}
}

// After many small keys, a full page of large values exceeds the limit of a response.
func TestPagerAdaptsToLargeValues(t *testing.T) {
	values := map[string][]byte{}
	large := make([]byte, 3<<19)
	for i := range 3000 {
		values[fmt.Sprintf("a%04d", i)] = nil
		values[fmt.Sprintf("b%04d", i)] = large
	}
	source := newSortedKeys(values)
	if err := source.readAll(); err != nil {
		t.Fatal(err)
	}
}

func TestPagerRejectsEndlessResponses(t *testing.T) {
	for name, page := range map[string]*mvcc.RangeResult{
		"no keys":      {More: true},
		"the same key": {More: true, KVs: []*mvcc.KeyValue{{Key: []byte("a")}}},
	} {
		var last error
		for _, last = range allKeys(func(mvcc.KeyRange, int64) (*mvcc.RangeResult, error) { return page, nil }) {
		}
		if last == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
