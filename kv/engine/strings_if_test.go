package engine

import (
	"fmt"
	"testing"
)

// DIGEST must return the same hash as in Redis, which is XXH3. The table maps the length of a
// generated input to its hash, computed by other implementations. The lengths cover every branch of
// the algorithm.
func TestStringDigestIsXXH3(t *testing.T) {
	for n, want := range map[int]uint64{
		0: 0x2d06800538d394c2, 1: 0xc44bdff4074eecdb, 2: 0x9093381c8763d62e, 3: 0xc18747dd6a92c907, 4: 0xd5edf422017ffc22,
		5: 0xbc7ce8267f219e3d, 8: 0xfcebd701dfecbc13, 9: 0xd9760b3cede867e1, 12: 0x811da52dd804a7a9, 16: 0xe087db3d5d03ae53,
		17: 0x97fc5e49160a44f7, 32: 0xc29852cba1e6e5dd, 33: 0x7e9afa961e24c42c, 128: 0xe7e694cc41fed4a6, 129: 0x813fd953c2ae6c62,
		145: 0xdf4c8fe731fc3cb6, 240: 0x9ec48d06749fd3cd, 241: 0x7822064bc3b1053e, 256: 0x80cdc85a455e47a9, 1024: 0xe7ba1bc9411738a8,
		1025: 0xe638fd088dcf92f5, 2048: 0x175dc85b948df87a, 5000: 0xb492a79736c0affd, 100000: 0x26c52ef4c62273ef,
	} {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(i*i*7 + i/3)
		}
		if got := string(digestOf(b)); got != fmt.Sprintf("%016x", want) {
			t.Errorf("%d bytes: %s, want %016x", n, got, want)
		}
	}
}
