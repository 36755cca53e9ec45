package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// sampleFile was written by Redis 7.0.15 with small keys of every type (see fillSmall in the e2e
// test). To write it again:
//
//	go test -tags e2e ./kv/rdb -run TestSampleOfRedis -update
const sampleFile = "testdata/redis7.rdb"

func readSample(t *testing.T) []byte {
	t.Helper()
	b, err := os.ReadFile(sampleFile)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestReadSample reads the encodings that Redis 7.0 chooses for small values.
func TestReadSample(t *testing.T) {
	got, info := readFile(t, readSample(t))
	if info.Version != 10 || !info.Summed || len(info.Functions) != 1 || info.Aux["redis-ver"] == "" {
		t.Errorf("info = %+v", info)
	}
	if want := map[Kind]int{String: 15, Hash: 2, List: 1, Set: 2, SortedSet: 2, Stream: 1}; !maps.Equal(got.kinds, want) {
		t.Errorf("keys by kind: %v, want %v", got.kinds, want)
	}
	for _, want := range []string{
		`db0 string "empty": ""`,
		`db0 string "int8": "-128"`,
		`db0 string "int16": "-32768"`,
		`db0 string "int32": "2147483647"`,
		`db0 string "int64": "-9223372036854775808"`,
		`db0 string "zeros": "007"`,
		`db0 string "expires" until 4102444800000: "soon"`,
		fmt.Sprintf(`db0 string "bits": %q`, strings.Repeat("\x00", 125)+"\x80"), // compressed
		`db0 hash "hash:packed": "a"="1" "b"="two" "c"="-300" "d"="70000" "e"="5000000000" "f"="-129" "g"="4095" "h"="-4096" "i"="8388607"`,
		`db0 list "list:packed": "a" "b" "1" "2" "3"`,
		`db0 set "set:ints": "1" "2" "3" "70000" "5000000000"`,
		`db0 sorted set "zset:packed": "c"="-inf" "a"="1" "b"="2.5" "d"="inf"`,
		`db9 hash "hash": "f"="v"`,
	} {
		if !slices.Contains(got.lines, want) {
			t.Errorf("missing: %s", want)
		}
	}
}

// TestEveryDamageIsFound flips bits in each byte of a file that a real Redis wrote, and truncates
// the file at each byte. Read must detect every case.
func TestEveryDamageIsFound(t *testing.T) {
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
	good := readSample(t)
	for i := range good {
		for n := range testkit.Cases(1, 8) {
			bit := (i + 3*n) % 8
			bad := slices.Clone(good)
			bad[i] ^= 1 << bit
			if _, err := Read(bytes.NewReader(bad), &recorder{}); err == nil {
				t.Fatalf("no error after flipping bit %d of byte %d of %d", bit, i, len(bad))
			}
		}
		if _, err := Read(bytes.NewReader(good[:i]), &recorder{}); !errors.Is(err, ErrFormat) {
			t.Fatalf("cut after %d bytes: %v", i, err)
		}
	}
}
