package transport

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"flag"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

func encodeRequest(req *raft.AppendEntriesRequest) []byte {
	var b bytes.Buffer
	_ = writeAppendRequest(bufio.NewWriter(&b), req) // a Buffer takes everything
	return b.Bytes()
}

func decodeRequest(b []byte) (*raft.AppendEntriesRequest, error) {
	return readAppendRequest(bufio.NewReader(bytes.NewReader(b)))
}

func sampleRequest() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("s1"), Addr: []byte("h:1")},
		Term:      7, PrevLogEntry: 300, PrevLogTerm: 6, LeaderCommitIndex: 299,
		Entries: []*raft.Log{{
			Index: 301, Term: 7, Type: raft.LogConfiguration, AppendedAt: time.Unix(9, 8).UTC(), Data: []byte("data"), Extensions: []byte("x"),
		}},
	}
}

// The encoding of a request and a response must not change, because nodes of different releases
// exchange these bytes. Spaces separate the fields. The request has three parts: its numbers, its
// names (ID, address and leader), and one entry. The response has the term, the last index and the
// flags.
func TestBytesOfReplication(t *testing.T) {
	var response bytes.Buffer
	if err := new(encodedResponse).write(&response, &raft.AppendEntriesResponse{Term: 7, LastLog: 301, Success: true}); err != nil {
		t.Fatal(err)
	}
	for want, got := range map[string][]byte{
		"03 07 ac02 06 ab02 01  027331 03683a31 00  ad02 07 05 09 08 0464617461 0178": encodeRequest(sampleRequest()),
		"0700000000000000 2d01000000000000 01":                                        response.Bytes(),
	} {
		if hex.EncodeToString(got) != strings.ReplaceAll(want, " ", "") {
			t.Errorf("%x, want %s", got, want)
		}
	}
}

// fill draws a value for every field of v, including fields that a later version of Raft may add.
func fill(t *rapid.T, v reflect.Value) {
	switch p := v.Addr().Interface().(type) {
	case *bool:
		*p = rapid.Bool().Draw(t, "flag")
	case *uint64:
		*p = rapid.Uint64().Draw(t, "number")
	case *raft.LogType:
		*p = raft.LogType(rapid.Byte().Draw(t, "type"))
	case *raft.ProtocolVersion:
		*p = raft.ProtocolVersion(rapid.Byte().Draw(t, "version"))
	case *[]byte:
		*p = append(*p, rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "bytes")...)
	case *time.Time:
		if rapid.Bool().Draw(t, "has a time") {
			*p = time.Unix(0, rapid.Int64().Draw(t, "time")).UTC()
		}
	case *[]*raft.Log:
		for range rapid.IntRange(0, 4).Draw(t, "entries") {
			e := new(raft.Log)
			fill(t, reflect.ValueOf(e).Elem())
			*p = append(*p, e)
		}
	default:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
	}
}

func TestAppendRequestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		req := new(raft.AppendEntriesRequest)
		fill(t, reflect.ValueOf(req).Elem())
		b := encodeRequest(req)
		if got, err := decodeRequest(b); err != nil || !reflect.DeepEqual(got, req) {
			t.Fatalf("%+v became %+v, %v", req, got, err)
		}
		for n := range b {
			if _, err := decodeRequest(b[:n]); err == nil {
				t.Fatalf("%d of %d bytes count as a request", n, len(b))
			}
		}
	})
}

func TestAppendResponseRoundTrip(t *testing.T) {
	var buf encodedResponse
	rapid.Check(t, func(t *rapid.T) {
		var resp, got raft.AppendEntriesResponse
		fill(t, reflect.ValueOf(&resp).Elem())
		resp.RPCHeader = raft.RPCHeader{} // Raft does not read it
		var b bytes.Buffer
		if err := buf.write(&b, &resp); err != nil {
			t.Fatal(err)
		}
		if err := buf.read(bytes.NewReader(b.Bytes()[:b.Len()-1]), &got); err == nil || !reflect.ValueOf(got).IsZero() {
			t.Fatalf("a truncated response was read as %+v, %v", got, err)
		}
		if err := buf.read(&b, &got); err != nil || !reflect.DeepEqual(got, resp) {
			t.Fatalf("%+v became %+v, %v", resp, got, err)
		}
	})
}

// A request that claims a huge length, but ends there, fails without allocating that much memory.
func TestFalseLengthsInReplication(t *testing.T) {
	// The fields of a request, in the order of the encoding.
	header := []uint64{3, 7, 1, 1, 1} // protocol version, term, previous index and term, commit index
	noEntries, oneEntry := []uint64{0}, []uint64{1}
	emptyNames := []uint64{0, 0, 0}        // the lengths of the ID, the address and the leader
	entryHeader := []uint64{2, 7, 0, 0, 0} // index, term, type, seconds, nanoseconds

	// Each case lists the fields that precede the false length.
	for name, before := range map[string][]uint64{
		"entries": header,
		"ID":      slices.Concat(header, noEntries),
		"data":    slices.Concat(header, oneEntry, emptyNames, entryHeader),
	} {
		for _, length := range []uint64{maxEntryField, math.MaxInt64, math.MaxUint64} {
			var b bytes.Buffer
			w := bufio.NewWriter(&b)
			writeNumbers(w, append(before, length)...)
			_ = w.Flush()
			var memBefore, memAfter runtime.MemStats
			runtime.ReadMemStats(&memBefore)
			_, err := decodeRequest(b.Bytes())
			runtime.ReadMemStats(&memAfter)
			if allocated := memAfter.TotalAlloc - memBefore.TotalAlloc; err == nil || allocated > 16<<20 {
				t.Errorf("%s of length %d: %d bytes of memory, %v", name, length, allocated, err)
			}
		}
	}
}

// FuzzAppendRequest checks that every accepted request survives being encoded and decoded again.
func FuzzAppendRequest(f *testing.F) {
	f.Add(encodeRequest(sampleRequest()))
	f.Add(encodeRequest(&raft.AppendEntriesRequest{Entries: []*raft.Log{{}, {}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		req, err := decodeRequest(b)
		if err != nil {
			return
		}
		if again, err := decodeRequest(encodeRequest(req)); err != nil || !reflect.DeepEqual(again, req) {
			t.Errorf("%+v became %+v, %v", req, again, err)
		}
	})
}
