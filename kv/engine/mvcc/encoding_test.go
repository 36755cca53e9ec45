package mvcc

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite testdata/format.golden")

// sampleRequests use every kind and every field of the encodings.
func sampleRequests() []Request {
	key := []byte("k")
	return []Request{
		{Configure: &Settings{Quota: 1 << 20, HistoryAge: time.Minute, HistoryBytes: 1 << 16, Bridged: []string{"/app/"}}},
		{Load: &Load{
			Clear: true, Revision: 20, Leases: []Lease{{ID: 5, TTL: 60, Deadline: 1, Private: true}},
			KVs: []*KeyValue{{Key: key, Value: []byte("loaded"), CreateRevision: 2, ModRevision: 4, Version: 3, Lease: 5, Sub: 6, Cause: Created}},
		}},
		{Grant: &Grant{ID: -7, TTL: 30}},
		{Grant: &Grant{TTL: 10}},
		{Op: Op{Put: &Put{Key: []byte("a"), Value: []byte("1"), Lease: -7}}},
		{Op: Op{Put: &Put{Key: key, PrevKV: true, IgnoreValue: true, TTL: 9, Cause: Refreshed}}},
		{Op: Op{Put: &Put{Key: key, Value: []byte("2"), IgnoreLease: true, Cause: Updated}}},
		{Op: Op{Put: &Put{Key: []byte("q/"), Value: []byte("3"), Sequential: true}}},
		{Op: Op{Txn: &Txn{
			Compare: []Compare{{KeyRange: span("a", "b"), Target: CompareValue, Result: Less, Number: 8, Value: []byte("2")}},
			Success: []Op{
				{Range: &Range{
					KeyRange: span("a", "z"), Limit: 1, Revision: 24, SortOrder: Descending, SortTarget: ByModRevision, KeysOnly: true,
					MinModRevision: 2, MaxModRevision: 99, MinCreateRevision: 1, MaxCreateRevision: 98,
				}},
				txnOp(Op{Delete: &Delete{KeyRange: span("q", "r"), PrevKV: true, Cause: Swapped}}, putOp("b", "4")),
			},
			Failure: []Op{{Range: &Range{KeyRange: span("a", ""), CountOnly: true}}},
		}}},
		{Renew: &Renew{IDs: []int64{-7, 8}}},
		{Revoke: &Revoke{ID: -7}},
		{Compact: &Compact{Revision: 23}},
		{Compact: &Compact{Revision: 99}},
	}
}

// sampleStore returns the store after sampleRequests.
func sampleStore(t testing.TB) *Store {
	f := newFixture(t, Settings{})
	for _, req := range sampleRequests() {
		f.now += 1000
		_, _ = f.try(req) // the last request fails
	}
	f.Maintain(f.now)
	f.ExtendLeases(f.now)
	return f.Store
}

// The golden file pins what old log entries and snapshots mean, including their costs. Only additions
// may change it.
func TestFormatIsStable(t *testing.T) {
	var got bytes.Buffer
	s := New()
	for i, req := range sampleRequests() {
		encoded := AppendRequest(nil, &req)
		if decoded, err := DecodeRequest(encoded); err != nil || !reflect.DeepEqual(decoded, &req) {
			t.Errorf("request %d is different after decoding: %v", i, err)
		}
		var cost [2]int64
		afford := func(steps, bytes int64) bool {
			cost = [2]int64{cost[0] + steps, cost[1] + bytes}
			return true
		}
		resp, err := s.Apply(Env{Now: startTime + int64(i), Afford: afford}, &req)
		fmt.Fprintf(&got, "request  %x\nresponse %x\ncost     %d\n", encoded, AppendResponse(nil, resp, err), cost)
	}
	v := sampleStore(t).View()
	for _, record := range recordsOf(t, v) {
		fmt.Fprintf(&got, "record   %x\n", record)
	}
	hash, _ := v.Hash(0)
	fmt.Fprintf(&got, "hash     %x\nstats    %+v\n", hash, v.Stats())
	for code := ErrInvalid; int(code) < len(errorTexts); code++ {
		fmt.Fprintf(&got, "error    %d %v\n", uint8(code), code)
	}

	const path = "testdata/format.golden"
	if *update {
		if err := os.WriteFile(path, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the output differs from %s (%v):\n%s", path, err, &got)
	}
}

func TestDecodeRequestRejectsDamage(t *testing.T) {
	bad := [][]byte{
		{kindLoad + 1},
		{kindDelete, 1, 'k', 0, 0, 2},                      // an unknown flag
		{kindRenew, 0xff, 0xff, 0xff, 0xff, 0x0f},          // a list longer than the input
		bytes.Repeat([]byte{kindTxn, 0, 1}, 100_000),       // deep nesting
		bytes.Repeat([]byte{kindTxn, 0, 0xff, 0x7f}, 9999), // long lists at every depth
	}
	for _, req := range sampleRequests() {
		encoded := AppendRequest(nil, &req)
		bad = append(bad, append(encoded, 0))
		for n := range encoded {
			bad = append(bad, encoded[:n])
		}
	}
	for _, b := range bad {
		if _, err := DecodeRequest(b); !errors.Is(err, ErrInvalid) {
			t.Errorf("%.40x: got %v", b, err)
		}
	}
}

func TestLoaderRejectsMissingAndRepeatedRecords(t *testing.T) {
	records := recordsOf(t, sampleStore(t).View())
	for i, record := range records {
		for name, damaged := range map[string][][]byte{
			"missing":   slices.Concat(records[:i], records[i+1:]),
			"repeated":  slices.Concat(records[:i+1], records[i:]),
			"truncated": slices.Concat(records[:i], [][]byte{record[:len(record)-1]}, records[i+1:]),
		} {
			if _, err := loadRecords(damaged); err == nil {
				t.Errorf("record %d is %s, but the snapshot was accepted", i, name)
			}
		}
	}
}

func TestRecordsStopsAtAnError(t *testing.T) {
	v, failure := sampleStore(t).View(), errors.New("disk full")
	for allowed := range len(recordsOf(t, v)) {
		calls := 0
		err := v.Records(func([]byte) error {
			calls++
			if calls > allowed {
				return failure
			}
			return nil
		})
		if !errors.Is(err, failure) || calls != allowed+1 {
			t.Errorf("error at record %d: got %v after %d calls", allowed, err, calls)
		}
	}
}

// FuzzRequest applies any request that can be decoded. The response must survive its encoding, and
// the state a snapshot.
func FuzzRequest(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 1)), newModel()}
	for _, req := range sampleRequests() {
		f.Add(AppendRequest(nil, &req))
		f.Add(AppendRequest(nil, g.request()))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		req, err := DecodeRequest(data)
		if err != nil {
			return
		}
		s := sampleStore(t)
		before := s.View()
		resp, err := s.Apply(Env{Now: startTime + 20_000}, req)
		if err != nil && s.View() != before {
			t.Fatalf("the request changed the store and failed: %v", err)
		}
		if _, decodedErr := DecodeResponse(AppendResponse(nil, resp, err)); !errors.Is(decodedErr, err) {
			t.Fatalf("the error %v was decoded as %v", err, decodedErr)
		}
		restore(t, s.View())
		s.Maintain(startTime + 60_000)
		restore(t, s.View())
	})
}

func FuzzResponse(f *testing.F) {
	store := newFixture(f, Settings{})
	for _, req := range sampleRequests() {
		resp, err := store.try(req)
		f.Add(AppendResponse(nil, resp, err))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		resp, err := DecodeResponse(data)
		encoded := AppendResponse(nil, resp, err)
		resp, err = DecodeResponse(encoded)
		if again := AppendResponse(nil, resp, err); !bytes.Equal(again, encoded) {
			t.Fatalf("%x became %x", encoded, again)
		}
	})
}

// FuzzLoader loads any list of records. A store that the loader accepts must be safe to use.
func FuzzLoader(f *testing.F) {
	var seed []byte
	for _, record := range recordsOf(f, sampleStore(f).View()) {
		seed = appendBytes(seed, record)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var records [][]byte
		for d := (decoder{rest: data}); len(d.rest) > 0; {
			records = append(records, d.bytes())
		}
		s, err := loadRecords(records)
		if err != nil {
			return
		}
		v := s.View()
		for kv := range v.Changes(0) {
			v.Previous(kv)
			_, _ = v.Read(&Op{Range: &Range{KeyRange: Prefix(nil), Revision: kv.ModRevision, Limit: 1}})
		}
		_, _ = s.Apply(Env{Now: startTime}, &Request{Op: deleteOp("\x00", "\x00")})
		s.Maintain(2 * startTime)
		if stats := s.View().Stats(); stats.Keys != 0 || stats.Bytes != stats.Leases*leaseBytes || stats.HistoryBytes < 0 {
			t.Fatalf("after deleting everything: %+v", stats)
		}
	})
}
