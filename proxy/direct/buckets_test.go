package direct

import (
	"flag"
	"maps"
	"math"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // every run draws the same cases, unless the command line sets the flag
}

func testID(n int) backendID { return idOf(netip.AddrFrom4([4]byte{10, 0, 0, byte(n)})) }

// anyID returns a new generator each time, because parallel tests cannot share one without a data race.
func anyID() *rapid.Generator[backendID] { return rapid.Map(rapid.IntRange(1, 8), testID) }

// A change to one backend moves buckets only to or from that backend, the shares follow the weights, and
// the assignment does not depend on the order of the backends, which is random in a map.
func TestBucketsAreConsistent(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		weights := rapid.MapOfN(anyID(), rapid.IntRange(1, 256), 2, 8).Draw(t, "weights")
		before := assignBuckets(weights)
		if !slices.Equal(before, assignBuckets(maps.Clone(weights))) {
			t.Fatal("two proxies disagree")
		}
		total, counts := 0, map[backendID]int{}
		for _, weight := range weights {
			total += weight
		}
		for _, id := range before {
			counts[id]++
		}
		for id, weight := range weights {
			want := float64(bucketCount*weight) / float64(total)
			if math.Abs(float64(counts[id])-want) > 5*math.Sqrt(want)+1 { // five standard deviations
				t.Fatalf("weight %d of %d has %d buckets, want about %.0f", weight, total, counts[id], want)
			}
		}
		changed, weight := anyID().Draw(t, "changed"), rapid.IntRange(0, 256).Draw(t, "weight")
		grows := weight > weights[changed]
		weights[changed] = weight
		for i, id := range assignBuckets(weights) {
			// If the backend grows, it may only gain buckets. Otherwise it may only lose them.
			if id != before[i] && ((grows && id != changed) || (!grows && before[i] != changed)) {
				t.Fatalf("bucket %d moved from %x to %x when %x changed", i, before[i], id, changed)
			}
		}
	})
	if buckets := assignBuckets(nil); buckets != nil {
		t.Errorf("%d buckets without a backend", len(buckets))
	}
}

// The expected backends were recorded from a real Linux kernel. They must never change, or else an
// upgrade breaks connections.
func TestBucketsMatchTheKernel(t *testing.T) {
	t.Parallel()
	first := testID(1)
	for _, c := range []struct {
		client, second    string   // addresses of the client and of the second backend
		toFirst, toSecond []uint16 // the client's ports whose connections went to each backend
	}{
		{"10.0.0.3", "10.0.0.2", []uint16{56708, 56718, 56720, 56726, 56764, 56792}, []uint16{56712, 56732, 56748, 56776}},
		{"fd00::3", "fd00::2", []uint16{32784, 32796, 32798, 32814, 32824, 32832, 32836}, []uint16{32816, 32848, 32852}},
	} {
		second := idOf(netip.MustParseAddr(c.second))
		buckets := assignBuckets(map[backendID]int{first: 1, second: 1})
		for want, ports := range map[backendID][]uint16{first: c.toFirst, second: c.toSecond} {
			for _, port := range ports {
				client := netip.AddrPortFrom(netip.MustParseAddr(c.client), port)
				if got := buckets[bucketOf(client, false /* byClient */)]; got != want {
					t.Errorf("%s goes to %x, want %x", client, got, want)
				}
			}
		}
	}
}

// Whatever happens to the backends, a proxy that has only the buckets and the published flows finds the
// backend of every open connection.
func TestPublishedFlowsCompleteTheBuckets(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		byClient := rapid.Bool().Draw(t, "byClient")
		ip := netip.MustParseAddr(rapid.SampledFrom([]string{"192.0.2.1", "2001:db8::1"}).Draw(t, "client"))
		weights, open := map[backendID]int{}, flows{}
		for range 4 {
			weights[anyID().Draw(t, "changed")] = rapid.IntRange(0, 3).Draw(t, "weight")
			buckets := assignBuckets(weights)
			displaced, _ := open.displaced(buckets, byClient)
			shared := decodeFlows(map[string]string{"holder": displaced.encode()}, ip)
			for client, want := range open {
				var hashed backendID
				if buckets != nil {
					hashed = buckets[bucketOf(client, byClient)]
				}
				// A flow must be shared, with the right backend, exactly if its bucket leads elsewhere.
				got, isShared := shared[client]
				if (isShared && got != want) || isShared == (hashed == want) {
					t.Fatalf("%s belongs to %x; its bucket says %x, the store %x", client, want, hashed, got)
				}
			}
			for i := 0; i < 20 && buckets != nil; i++ {
				ip = ip.Next()
				client, _ := parseFlowKey(flowKey(netip.AddrPortFrom(ip, uint16(40000+i))))
				open[client] = buckets[bucketOf(client, byClient)]
			}
		}
	})
}

// A proxy publishes at most maxSharedFlows flows, and always the same ones. Decoding skips invalid
// lines, and a later key overrides an earlier key.
func TestSharedFlowsAreLimitedAndValidated(t *testing.T) {
	t.Parallel()
	ip, open := netip.MustParseAddr("192.0.2.1"), flows{}
	for port := range maxSharedFlows + 5 {
		open[netip.AddrPortFrom(ip, uint16(port))] = 1
	}
	first, omitted := open.displaced(nil /* buckets */, false /* byClient */)
	second, _ := open.displaced(nil /* buckets */, false /* byClient */)
	if len(first) != maxSharedFlows || omitted != 5 || !first.contains(second) || first.contains(open) {
		t.Errorf("%d flows are shared and %d omitted, or the choice varies", len(first), omitted)
	}
	got := decodeFlows(map[string]string{"1": "192.0.2.1:1 a\n192.0.2.1:2 b\n", "2": "junk\n[::1]:1 c\n192.0.2.1:3 x\n192.0.2.1:2 d"}, ip)
	if want := (flows{netip.AddrPortFrom(ip, 1): 0xa, netip.AddrPortFrom(ip, 2): 0xd}); !maps.Equal(got, want) {
		t.Errorf("decoded %v, want %v", got, want)
	}
}
