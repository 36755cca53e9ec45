package direct

import (
	"encoding/binary"
	"math/bits"
	"net/netip"

	"github.com/cespare/xxhash/v2"

	"pingd/proxy/balance"
)

// All proxies of a cluster must agree on these constants and on the functions in this file. A change
// breaks open connections when the address moves between an old and a new version.
const (
	bucketCount = 4096
	hashSeed    = 0x70696e67 // "ping"
)

// backendID identifies a backend in the kernel's maps and in the store.
type backendID uint32

func idOf(ip netip.Addr) backendID { return backendID(xxhash.Sum64(ip.AsSlice())) }

// assignBuckets returns the backend of each bucket, or nil if there is no backend.
func assignBuckets(weights map[backendID]int) []backendID {
	hash := balance.NewHash(func(id backendID) uint64 { return uint64(id) })
	for id, weight := range weights {
		hash.Set(id, weight)
	}
	buckets := make([]backendID, bucketCount)
	for i := range buckets {
		id, ok := hash.Pick(balance.Mix(uint64(i)), func(backendID) bool { return true })
		if !ok {
			return nil
		}
		buckets[i] = id
	}
	return buckets
}

// flowKey returns a client's address and port as the kernel's maps store them: the address, the
// port in two bytes, and two bytes of padding to fill a 32-bit word.
func flowKey(client netip.AddrPort) []byte {
	key := binary.BigEndian.AppendUint16(client.Addr().AsSlice(), client.Port())
	return append(key, 0, 0)
}

// parseFlowKey is the inverse of flowKey.
func parseFlowKey(key []byte) (client netip.AddrPort, ok bool) {
	if len(key) < 4 {
		return client, false
	}
	ip, ok := netip.AddrFromSlice(key[:len(key)-4])
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(key[len(key)-4:])), ok
}

// bucketOf returns the bucket that the kernel computes for a client. With byClient, the port is not
// hashed.
func bucketOf(client netip.AddrPort, byClient bool) int {
	key := flowKey(client)
	if byClient {
		key = client.Addr().AsSlice()
	}
	// Scale the 32-bit hash to the number of buckets, as the kernel does instead of taking a
	// remainder.
	return int(uint64(jenkinsHash(key, hashSeed)) * bucketCount >> 32)
}

// jenkinsHash is Bob Jenkins's lookup3 hash, which nftables calls jhash, as a little-endian machine
// computes it. The length of the key is a positive multiple of four.
func jenkinsHash(key []byte, seed uint32) uint32 {
	initial := 0xdeadbeef + uint32(len(key)) + seed
	state := [3]uint32{initial, initial, initial}
	for {
		for i := 0; i < 3 && len(key) > 0; i++ {
			state[i] += binary.LittleEndian.Uint32(key)
			key = key[4:]
		}
		if len(key) == 0 {
			break
		}
		for step, rotation := range [...]int{4, 6, 8, 16, 19, 4} {
			current, next, previous := step%3, (step+1)%3, (step+2)%3
			state[current] -= state[previous]
			state[current] ^= bits.RotateLeft32(state[previous], rotation)
			state[previous] += state[next]
		}
	}
	for step, rotation := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		current, previous := (step+2)%3, (step+1)%3
		state[current] ^= state[previous]
		state[current] -= bits.RotateLeft32(state[previous], rotation)
	}
	return state[2]
}
