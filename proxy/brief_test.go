package proxy

import (
	"flag"
	"fmt"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // every run draws the same cases, unless the command line sets the flag
}

// Random backend rows survive the compact binary form that Proxy.Brief sends to monitors.
func TestPackedBackends(t *testing.T) {
	word := rapid.SampledFrom([]string{"", "UP", "DOWN", "10.0.0.1:80", "Müller", "L7OK 200"})
	count := rapid.OneOf(rapid.Just(int64(0)), rapid.Int64Min(0))
	pairs := rapid.MapOf(rapid.SampledFrom([]string{"2xx", "5xx", "connect"}), rapid.Int64Min(1))
	backendGen := rapid.Custom(func(t *rapid.T) BackendStatus {
		n := func() int64 { return count.Draw(t, "count") }
		b := BackendStatus{
			Service: word.Draw(t, "service"), Name: word.Draw(t, "name"), Addr: word.Draw(t, "addr"), State: word.Draw(t, "state"), Check: word.Draw(t, "check"),
			Weight: int(n()), Current: n(), Max: n(), Limit: int(n()), Idle: int(n()), Requests: n(), Responses: pairs.Draw(t, "responses"), Errors: pairs.Draw(t, "errors"),
			Retries: n(), Redispatches: n(), BytesIn: n(), BytesOut: n(), ChecksFailed: n(), Downtime: float64(n()%1_000_000) / 8,
			Latency: Latency{Bounds: []float64{1, 2}, Counts: []uint64{uint64(n()), uint64(n()), uint64(n())}},
		}
		if at := n(); at != 0 {
			b.LastChange = time.UnixMilli(at % (1 << 41)) // up to the year 2039
		}
		if len(b.Responses) == 0 {
			b.Responses = nil
		}
		if len(b.Errors) == 0 {
			b.Errors = nil
		}
		return b
	})
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(backendGen, 0, 5).Draw(t, "backends")
		s := Status{Latency: Latency{Bounds: []float64{1, 2}, Counts: make([]uint64, 3)}, Packed: packBackends(want)}
		if err := s.Unpack(); err != nil || len(s.Backends) != len(want) {
			t.Fatal(err, s.Backends)
		}
		for i := range want {
			if !reflect.DeepEqual(s.Backends[i], want[i]) {
				t.Fatalf("%+v\nwant %+v", s.Backends[i], want[i])
			}
		}
	})
}

// A reader skips the lists and numbers that a later version has added. In the packed form, each
// string and each list begins with its length, and a row begins with its number of lists.
func TestPackedByALaterVersion(t *testing.T) {
	packed := []byte{
		// The string table: "a" and "UP".
		2, 1, 'a', 2, 'U', 'P',
		// The number of rows.
		2,
		// A row of a later version.
		packedLists + 1,
		7, 0, 0, 0, 1, 0, 9, 9, // strings, with two unknown ones
		15, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 9, // numbers, with two unknown ones
		0, 0, // responses and errors
		1, 5, // latency
		2, 200, 1, 7, // an unknown list
		// A row of this version.
		packedLists, 4, 0, 0, 0, 1, 0, 0, 0, 0,
	}
	got, err := unpackBackends(packed, 3 /* buckets */)
	if err != nil || len(got) != 2 || got[0].State != "UP" || got[0].Weight != 3 || got[0].Latency.Counts[0] != 5 || got[1].State != "UP" {
		t.Errorf("%+v, %v", got, err)
	}
}

// Arbitrary input neither crashes unpackBackends nor makes it allocate more rows than there are
// bytes.
func FuzzUnpack(f *testing.F) {
	f.Add(packBackends([]BackendStatus{{Name: "a", State: "UP", Responses: map[string]int64{"2xx": 3}, Latency: Latency{Counts: []uint64{1, 2}}}}))
	f.Add([]byte{0, 200, 200, 200, 1})
	f.Fuzz(func(t *testing.T, packed []byte) {
		if got, err := unpackBackends(packed, 3 /* buckets */); err == nil && len(got) > len(packed) {
			t.Errorf("%d backends from only %d bytes", len(got), len(packed))
		}
	})
}

func BenchmarkUnpack(b *testing.B) {
	backends := make([]BackendStatus, 100)
	for i := range backends {
		name := fmt.Sprint("10.0.0.5:80", i)
		backends[i] = BackendStatus{Name: name, Addr: name, State: "UP", Check: "L7OK 200", Weight: 1, Requests: 5000, Responses: map[string]int64{"2xx": 5000}, BytesOut: 1e9, Latency: Latency{Counts: []uint64{0, 0, 0, 1, 2000, 3000, 7}}}
	}
	s := Status{Latency: Latency{Counts: make([]uint64, 30)}}
	packed := packBackends(backends)
	b.ReportMetric(float64(len(packed)), "bytes")
	b.ReportAllocs()
	for b.Loop() {
		s.Packed = packed
		if err := s.Unpack(); err != nil {
			b.Fatal(err)
		}
	}
}
