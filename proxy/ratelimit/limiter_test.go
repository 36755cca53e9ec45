package ratelimit

import (
	"flag"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // every run draws the same cases, unless the command line sets the flag
}

// Take(client, now) counts a request, and returns 0 if it is allowed or else the time to wait.
// Proxies share a limit through reports: at intervals of drainEvery, Drain returns the busy clients
// of one proxy, and Charge counts their requests at the other proxies. A client is busy if it uses
// half of that proxy's share of the rate.

const drainEvery = 250 * time.Millisecond

// client returns the nth client of the network 10.0.0.0/8.
func client(n int) Client {
	return ClientOf(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}))
}

func TestParseRate(t *testing.T) {
	for text, want := range map[string]Rate{
		"100/s":            {Every: 10 * time.Millisecond, Burst: 100},
		"6000/m":           {Every: 10 * time.Millisecond, Burst: 100},
		"5/h":              {Every: 12 * time.Minute, Burst: 1},
		"100/s burst=200":  {Every: 10 * time.Millisecond, Burst: 200},
		" 1/s   burst=10 ": {Every: time.Second, Burst: 10},
	} {
		if got, err := ParseRate(text); err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "100", "0/s", "-1/s", "x/s", "1/d", "2000000/s", "1/s 2", "1/s burst=0", "1/s burst=x", "1/s burst=1 x"} {
		if got, err := ParseRate(bad); err == nil {
			t.Errorf("%q became %+v", bad, got)
		}
	}
}

// FuzzParseRate checks that accepted rates do not overflow, whatever other proxies report.
func FuzzParseRate(f *testing.F) {
	for _, s := range []string{"100/s", "6000/m burst=3", "1/h burst=1000000", "5/h", "1000000/s burst=1000000", "0/s", "1/d", "1/s burst=-1"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRate(text)
		if err != nil {
			if r != (Rate{}) {
				t.Fatalf("%+v with %v", r, err)
			}
			return
		}
		if r.Every <= 0 || r.Burst < 1 || r.maxDebt() <= 0 || r.maxDebt() > maxRefill {
			t.Fatalf("%q: %+v", text, r)
		}
		limiter := NewLimiter(r, 1 /* seed */, time.Second, 1 /* proxies */)
		const now = 10 * 365 * 24 * time.Hour // of uptime
		limiter.Charge(1, 1<<30, now)
		if wait := limiter.Take(1, now); wait <= 0 {
			t.Fatalf("%q: a client with %d requests at other proxies is let through", text, 1<<30)
		}
		if wait := limiter.Take(2, now); wait != 0 {
			t.Fatalf("%q: the first request waits for %v", text, wait)
		}
	})
}

func TestClientOf(t *testing.T) {
	key := func(s string) Client { return ClientOf(netip.MustParseAddr(s)) }
	if key("2001:db8::1") != key("2001:db8::ffff:2") || key("2001:db8:0:1::1") == key("2001:db8::1") {
		t.Error("an IPv6 client is not identified by its /64 network")
	}
	if key("10.0.0.1") == key("10.0.0.2") || key("10.0.0.1") != key("::ffff:10.0.0.1") {
		t.Error("an IPv4 client is not identified by its address")
	}
}

// TestBucket follows the bucket of one client.
func TestBucket(t *testing.T) {
	limiter := NewLimiter(Rate{Every: 100 * time.Millisecond, Burst: 5}, 1 /* seed */, drainEvery, 1 /* proxies */)
	now := time.Hour
	for i := range 5 {
		if w := limiter.Take(client(1), now); w != 0 {
			t.Fatalf("request %d of the burst must wait %v", i, w)
		}
	}
	if w := limiter.Take(client(1), now); w != 100*time.Millisecond {
		t.Errorf("wait %v", w)
	}
	if w := limiter.Take(client(2), now); w != 0 {
		t.Error("another client is limited")
	}
	now += 100 * time.Millisecond
	if limiter.Take(client(1), now) != 0 || limiter.Take(client(1), now) == 0 {
		t.Error("not exactly one more request after its refill time")
	}
	now += time.Minute
	for range 5 {
		if limiter.Take(client(1), now) != 0 {
			t.Fatal("the bucket was not refilled")
		}
	}
	if limiter.Take(client(1), now) == 0 {
		t.Error("the bucket overflowed")
	}
}

// The limiter behaves like a plain token bucket.
func TestAgainstTokenBucket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := Rate{Every: time.Duration(rapid.IntRange(1, 1000).Draw(t, "every")) * time.Millisecond, Burst: rapid.IntRange(1, 20).Draw(t, "burst")}
		limiter := NewLimiter(rate, rapid.Uint64().Draw(t, "seed"), drainEvery, 1)
		now, tokens := time.Hour, rate.maxDebt() // tokens are measured in time; a request costs rate.Every
		for range rapid.IntRange(1, 100).Draw(t, "requests") {
			gap := time.Duration(rapid.IntRange(0, 500).Draw(t, "gap")) * time.Millisecond
			now += gap
			tokens = min(tokens+gap, rate.maxDebt())
			wait := limiter.Take(7, now)
			if (wait == 0) != (tokens >= rate.Every) || wait != max(0, rate.Every-tokens) {
				t.Fatalf("wait %v with %v of tokens at %+v", wait, tokens, rate)
			}
			if wait == 0 {
				tokens -= rate.Every
			}
		}
	})
}

// TestMemoryIsFixed: a million addresses neither grow the table nor block a first request, and a
// busy client is still limited.
func TestMemoryIsFixed(t *testing.T) {
	limiter := NewLimiter(Rate{Every: 100 * time.Millisecond, Burst: 10}, 42 /* seed */, drainEvery, 1 /* proxies */)
	now, refused := time.Hour, 0
	for i := range 1_000_000 {
		now += time.Microsecond
		if limiter.Take(client(i), now) != 0 {
			t.Fatal("a client's first request is refused")
		}
		if i%100 == 0 && limiter.Take(client(1<<23), now) != 0 { // 10,000 requests in a second
			refused++
		}
	}
	if got := 10_000 - refused; got > 40 {
		t.Errorf("the busy client got %d requests in a second, 20 are allowed", got)
	}
}

// TestShared: three proxies that exchange reports limit a client to about the rate of one
// proxy.
func TestShared(t *testing.T) {
	rate := Rate{Every: 10 * time.Millisecond, Burst: 100}
	var limiters []*Limiter
	for i := range 3 {
		limiters = append(limiters, NewLimiter(rate, uint64(i) /* seed */, drainEvery, 3 /* proxies */))
	}
	now, got, slow := time.Hour, 0, 0
	for ms := range 10_000 {
		now += time.Millisecond
		if limiters[ms%3].Take(client(1), now) == 0 { // 1,000 requests a second
			got++
		}
		if ms%100 == 0 && limiters[ms/100%3].Take(client(2), now) == 0 {
			slow++
		}
		if time.Duration(ms+1)*time.Millisecond%drainEvery != 0 {
			continue
		}
		for i, from := range limiters {
			for _, u := range from.Drain() {
				for j, to := range limiters {
					if i != j {
						to.Charge(u.Client, int(u.Count), now)
					}
				}
			}
		}
	}
	// 100/s for 10 s and a burst of 100; the first reports come late.
	if got < 900 || got > 1700 {
		t.Errorf("%d requests let through, 1,100 are allowed", got)
	}
	if slow != 100 {
		t.Errorf("a client below the limit got %d of 100", slow)
	}
}

// Drain reports only the clients that were busy in the last period, and at most MaxReported of
// them. The wait that other proxies' reports can cause is bounded.
func TestDrain(t *testing.T) {
	limiter := NewLimiter(Rate{Every: time.Millisecond, Burst: 1000}, 1 /* seed */, drainEvery, 1 /* proxies */) // a client is reported at 125 requests per period
	for range 124 {
		limiter.Take(client(1), time.Hour)
	}
	for range 300 {
		limiter.Take(client(2), time.Hour)
	}
	if got := fmt.Sprint(limiter.Drain()); got != fmt.Sprint([]Usage{{Client: client(2), Count: 300}}) {
		t.Error(got)
	}
	limiter.Take(client(1), time.Hour) // the previous period does not count
	if got := limiter.Drain(); len(got) != 0 {
		t.Error(got)
	}
	for i := range 3 * MaxReported {
		for range 125 {
			limiter.Take(client(100+i), 2*time.Hour)
		}
	}
	if got := len(limiter.Drain()); got != MaxReported {
		t.Errorf("%d clients reported", got)
	}
	limiter.Charge(client(9), 1<<30, time.Hour)
	if w := limiter.Take(client(9), time.Hour); w <= 0 || w > 10*time.Second {
		t.Errorf("wait of %v for requests at other proxies", w)
	}
}

// Concurrent requests get exactly the burst.
func TestTakeInParallel(t *testing.T) {
	limiter := NewLimiter(Rate{Every: time.Hour, Burst: 1000}, 1 /* seed */, drainEvery, 1 /* proxies */)
	var wg sync.WaitGroup
	var mu sync.Mutex
	got := 0
	for range 8 {
		wg.Go(func() {
			mine := 0
			for range 500 {
				if limiter.Take(client(1), time.Hour) == 0 {
					mine++
				}
				limiter.Drain()
			}
			mu.Lock()
			got += mine
			mu.Unlock()
		})
	}
	wg.Wait()
	if got != 1000 {
		t.Errorf("%d of 1000", got)
	}
}

func BenchmarkTake(b *testing.B) {
	limiter := NewLimiter(Rate{Every: time.Microsecond, Burst: 1000}, 1 /* seed */, drainEvery, 1 /* proxies */)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		limiter.Take(client(i&0xffff), time.Duration(i))
	}
}
