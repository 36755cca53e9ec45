package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/backoff"
)

// simulation is a store and a network with several machines, in fake time.
type simulation struct {
	t   *testing.T
	rng *rand.Rand

	mu          sync.Mutex
	values      map[string]string
	watchers    map[chan map[string]string]bool
	activeUntil map[Address]map[string]time.Time // until when the address answers, by machine
	// the machines that took an address, in order
	moves     []string
	abandoned []string // the machines that were reported to Config.Abandoned
	foreign   Claim    // of a device without pingd that answers for the address
	cloud     string   // the machine whose Notify last succeeded for "held"
}

// machine is one simulated machine. It implements Store and Network.
type machine struct {
	*simulation
	name        string
	partitioned bool          // cannot reach the store
	frozen      bool          // the process is stopped
	maxJitter   time.Duration // maximum random delay of a request to the store, each way
	servesErr   error         // why the machine cannot serve
	kernelErr   error         // the error that the kernel returns

	linkDown error         // why the machine's interface is unusable
	latency  time.Duration // of each request to the store, each way

	leaseEnd      map[Address]time.Time
	probed        bool // the neighbours have been probed
	announcements int
}

var errPartitioned = errors.New("the store is unreachable")

// waitWhileFrozen waits as long as the process is frozen.
func (m *machine) waitWhileFrozen() {
	for {
		m.mu.Lock()
		frozen := m.frozen
		m.mu.Unlock()
		if !frozen {
			return
		}
		time.Sleep(7 * time.Millisecond)
	}
}

// simulateNetwork delays one message to or from the store, and fails if the machine is partitioned.
func (m *machine) simulateNetwork(ctx context.Context) error {
	m.mu.Lock()
	delay := m.latency + time.Duration(m.rng.Int64N(int64(m.maxJitter+time.Millisecond)))
	m.mu.Unlock()
	backoff.Sleep(ctx, delay)
	m.waitWhileFrozen()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.partitioned || ctx.Err() != nil {
		return errPartitioned
	}
	return nil
}

func (m *machine) Swap(ctx context.Context, key, old, next string) (string, error) {
	if err := m.simulateNetwork(ctx); err != nil {
		return "", err
	}
	m.mu.Lock()
	if m.values[key] == old && old != next {
		m.values[key] = next
		for w := range m.watchers {
			select {
			case w <- maps.Clone(m.values):
			default:
			}
		}
	}
	now := m.values[key]
	m.mu.Unlock()
	return now, m.simulateNetwork(ctx) // the reply may be lost
}

func (m *machine) Watch(ctx context.Context, _ string, fn func(map[string]string)) error {
	w := make(chan map[string]string, 1000)
	m.mu.Lock()
	m.watchers[w] = true
	w <- maps.Clone(m.values)
	m.mu.Unlock()
	defer func() { m.mu.Lock(); delete(m.watchers, w); m.mu.Unlock() }()
	for {
		select {
		case <-ctx.Done():
			return nil
		case v := <-w:
			if err := m.simulateNetwork(ctx); err != nil {
				return err
			}
			fn(v)
		}
	}
}

func (m *machine) BeginRenewal(a Address, within time.Duration) error {
	m.waitWhileFrozen()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaseEnd[a] = time.Now().Add(within + maxActiveTime)
	return m.linkDown
}

func (m *machine) Standby(Address) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.linkDown
}

const maxActiveTime = 800 * time.Millisecond

func (m *machine) MaxActiveTime() time.Duration { return maxActiveTime }

// Activate follows the rule of the kernel: the address answers no longer than the lease, however
// long the process was frozen before the call. It grants the most that the kernel may grant, and
// fails the test if another machine has the address.
func (m *machine) Activate(a Address) (fresh bool, err error) {
	m.mu.Lock()
	pause := time.Duration(0)
	if m.maxJitter > 0 && m.rng.IntN(10) == 0 {
		pause = time.Duration(m.rng.Int64N(int64(2 * time.Second)))
	}
	m.mu.Unlock()
	time.Sleep(pause)
	m.waitWhileFrozen()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.kernelErr != nil {
		return false, m.kernelErr
	}
	now := time.Now()
	left := min(m.leaseEnd[a].Sub(now), maxActiveTime)
	if left < 250*time.Millisecond { // the shortest time that the fence grants
		return false, ErrLate
	}
	if m.activeUntil[a] == nil {
		m.activeUntil[a] = map[string]time.Time{}
	}
	for other, until := range m.activeUntil[a] {
		if other != m.name && until.After(now) {
			m.t.Errorf("%s and %s have the address", other, m.name)
		}
	}
	if until := m.activeUntil[a][m.name]; !until.After(now) {
		m.moves = append(m.moves, m.name)
	}
	m.activeUntil[a][m.name] = now.Add(left)
	return false, nil
}

func (m *machine) Remove(a Address) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.activeUntil[a], m.name)
	return nil
}

func (m *machine) Announce(Address) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.announcements++
	return nil
}

func (m *machine) Probe(Address) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probed = true
	return nil
}

func (m *machine) Claim(Address) Claim {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.probed {
		return Claim{}
	}
	m.probed = false
	return m.foreign
}

func (m *machine) Serves() error {
	m.waitWhileFrozen()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.servesErr
}

func (sim *simulation) machine(name string) *machine {
	return &machine{simulation: sim, name: name, leaseEnd: map[Address]time.Time{}}
}

// keeper returns the machine's Keeper for n addresses.
func (m *machine) keeper(n int, log *slog.Logger) *Keeper {
	var list []Address
	for i := range n {
		list = append(list, Address{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(100 + i)}), 24)})
	}
	abandoned := func(holder string) {
		m.simulation.withLock(func() { m.simulation.abandoned = append(m.simulation.abandoned, holder) })
	}
	return New(Config{Name: m.name, Addresses: list, Store: m, Network: m, Serves: m.Serves, Abandoned: abandoned, Log: log})
}

// start runs a machine that competes for one address until ctx is done.
func (sim *simulation) start(ctx context.Context, name string) *machine {
	m := sim.machine(name)
	go func() { _ = m.keeper(1 /* addresses */, slog.New(slog.DiscardHandler)).Run(ctx) }()
	return m
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	return &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 1)), values: map[string]string{}, watchers: map[chan map[string]string]bool{}, activeUntil: map[Address]map[string]time.Time{}}
}

// counts returns how many addresses each machine has now.
func (sim *simulation) counts() map[string]int {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	n := map[string]int{}
	for _, all := range sim.activeUntil {
		for name, until := range all {
			if until.After(time.Now()) {
				n[name]++
			}
		}
	}
	return n
}

// holder returns the name of the machine that has the address now, or "".
func (sim *simulation) holder() string {
	for name := range sim.counts() {
		return name
	}
	return ""
}

// withLock calls f with the lock held.
func (sim *simulation) withLock(f func()) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	f()
}

// timeUntil returns how long it takes until ok is true.
func (sim *simulation) timeUntil(ok func() bool) time.Duration {
	began := time.Now()
	testkit.Eventually(sim.t, "the address to move", ok)
	return time.Since(began)
}

// The address stays where it is while its holder is healthy, and moves quickly after each kind of
// failure. A holder that could not release its lease is reported to Config.Abandoned.
func TestAddressMoves(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		// lets the keepers finish
		defer time.Sleep(time.Minute)
		defer cancel()
		sim := newSimulation(t, 1 /* seed */)
		all := map[string]*machine{}
		for _, name := range []string{"h1", "h2", "h3"} {
			all[name] = sim.start(ctx, name)
		}
		sim.timeUntil(func() bool { return sim.holder() != "" })
		time.Sleep(time.Minute)
		if len(sim.moves) != 1 {
			t.Errorf("it moved without a reason: %v", sim.moves)
		}
		set := func(m *machine, change func()) { m.mu.Lock(); change(); m.mu.Unlock() }
		// expectMove applies change to the holder, expects another machine to have the address
		// within limit, and then repairs the former holder.
		expectMove := func(what string, limit time.Duration, change func(*machine)) {
			before := all[sim.holder()]
			set(before, func() { change(before) })
			if took := sim.timeUntil(func() bool { h := sim.holder(); return h != "" && h != before.name }); took > limit {
				t.Errorf("%s: on another machine after %s", what, took)
			}
			time.Sleep(3 * time.Second)
			var silent []string
			set(before, func() {
				if before.partitioned || before.frozen || before.linkDown != nil {
					silent = []string{before.name}
				}
			})
			sim.withLock(func() {
				if !slices.Equal(sim.abandoned, silent) {
					t.Errorf("%s: %q abandoned the address, want %q", what, sim.abandoned, silent)
				}
				sim.abandoned = nil
			})
			set(before, func() { before.partitioned, before.frozen, before.servesErr, before.linkDown = false, false, nil, nil })
			time.Sleep(10 * time.Second)
		}
		expectMove("its backends are down", 300*time.Millisecond, func(m *machine) { m.servesErr = errors.New("no backend is up") })
		expectMove("cut off from the store", 900*time.Millisecond, func(m *machine) { m.partitioned = true })
		expectMove("its link is down", 900*time.Millisecond, func(m *machine) { m.linkDown = errors.New("no carrier") })
		expectMove("frozen", 900*time.Millisecond, func(m *machine) { m.frozen = true })
	})
}

// Whatever happens to machines, processes and the network, two machines never have the address at
// once. The simulated Activate checks that.
func TestNeverTwoHolders(t *testing.T) {
	for seed := range uint64(testkit.Cases(3, 200)) {
		testkit.Simulate(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer time.Sleep(time.Minute)
			defer cancel()
			sim := newSimulation(t, seed)
			var all []*machine
			for i := range 3 {
				all = append(all, sim.start(ctx, fmt.Sprintf("h%d", i)))
			}
			faults := rand.New(rand.NewPCG(seed, 2))
			for range 300 {
				time.Sleep(time.Duration(faults.Int64N(int64(800 * time.Millisecond))))
				sim.mu.Lock()
				m := all[faults.IntN(len(all))]
				switch faults.IntN(6) {
				case 0:
					m.partitioned = !m.partitioned
				case 1:
					m.frozen = !m.frozen
				case 2:
					m.maxJitter = time.Duration(faults.Int64N(int64(time.Second)))
				case 3:
					if m.servesErr == nil {
						m.servesErr = errPartitioned
					} else {
						m.servesErr = nil
					}
				default:
					m.partitioned, m.frozen, m.maxJitter, m.servesErr = false, false, 0, nil
				}
				sim.mu.Unlock()
			}
			sim.mu.Lock()
			for _, m := range all {
				m.partitioned, m.frozen, m.maxJitter, m.servesErr = false, false, 0, nil
			}
			sim.mu.Unlock()
			sim.timeUntil(func() bool { return sim.holder() != "" })
			if len(sim.moves) < 5 {
				t.Errorf("seed %d: it moved %d times only", seed, len(sim.moves))
			}
		})
	}
}

// syncLog is a log buffer that can be read while it is written.
type syncLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *syncLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *syncLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// The reason why an address cannot be taken is logged once, and only if the problem lasts.
func TestReasonIsLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer cancel()
		var log syncLog
		m := newSimulation(t, 1 /* seed */).machine("h1")
		m.kernelErr = errors.New("the interface has gone")
		go func() { _ = m.keeper(1 /* addresses */, slog.New(slog.NewTextHandler(&log, nil))).Run(ctx) }()
		time.Sleep(time.Second)
		synctest.Wait()
		if text := log.String(); text != "" {
			t.Errorf("after a second: %s", text)
		}
		time.Sleep(30 * time.Second)
		synctest.Wait()
		if n := strings.Count(log.String(), "the interface has gone"); n != 1 {
			t.Errorf("the reason is logged %d times:\n%s", n, &log)
		}
	})
}

// Addresses spread over the machines, also over one that starts later.
func TestAddressesSpread(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer cancel()
		sim := newSimulation(t, 1 /* seed */)
		for i, want := range []string{"map[h0:6]", "map[h0:3 h1:3]", "map[h0:2 h1:2 h2:2]"} {
			go func() {
				_ = sim.machine(fmt.Sprint("h", i)).keeper(6 /* addresses */, slog.New(slog.DiscardHandler)).Run(ctx)
			}()
			time.Sleep(time.Minute)
			if got := fmt.Sprint(sim.counts()); got != want {
				t.Errorf("after the start of h%d: %s, want %s", i, got, want)
			}
		}
		if len(sim.moves) != 11 { // 6 to h0, then 3 to h1, then 2 to h2
			t.Errorf("moves: %v", sim.moves)
		}
	})
}

// An address that a rival uses is left to the rival, which is logged once, and is taken when it
// becomes free.
func TestRivalKeepsAddress(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer cancel()
		var log syncLog
		sim := newSimulation(t, 1 /* seed */)
		setRival := func(mac string) { sim.mu.Lock(); sim.foreign = Claim{From: mac, Verified: mac != ""}; sim.mu.Unlock() }
		const mac = "02:00:00:00:00:01"
		setRival(mac)
		k := sim.machine("h1").keeper(1 /* addresses */, slog.New(slog.NewTextHandler(&log, nil)))
		go func() { _ = k.Run(ctx) }()
		time.Sleep(time.Minute)
		check := func(what, holder string, wantLogged int) {
			t.Helper()
			if h := sim.holder(); h != holder {
				t.Errorf("%s: %q has it", what, h)
			}
			if n := strings.Count(log.String(), mac); n != wantLogged {
				t.Errorf("%s: logged %d times\n%s", what, n, &log)
			}
		}
		check("the rival was there first", "", 1)
		setRival("")
		time.Sleep(2 * time.Second)
		check("the rival has gone", "h1", 1)
		setRival(mac)
		time.Sleep(time.Minute)
		check("the rival came later", "", 2)
	})
}

// A switch with ARP suppression answers for the last holder. That neither delays nor ends a tenure.
func TestUnverifiedClaimIsNoRival(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer cancel()
		sim := newSimulation(t, 1 /* seed */)
		sim.foreign = Claim{From: "02:00:00:00:00:01"}
		m := sim.start(ctx, "h1")
		if took := sim.timeUntil(func() bool { return sim.holder() == "h1" }); took > 100*time.Millisecond {
			t.Errorf("the address was taken after %s", took)
		}
		time.Sleep(2 * time.Minute)
		sim.mu.Lock()
		defer sim.mu.Unlock()
		if len(sim.moves) != 1 {
			t.Errorf("moves: %v", sim.moves)
		}
		if want := int(2 * time.Minute / defendInterval); m.announcements < want {
			t.Errorf("%d announcements, want one after each of the %d claims", m.announcements, want)
		}
	})
}

// A slow store neither interrupts the address nor, up to a point, delays a failover.
func TestSlowStore(t *testing.T) {
	for roundTrip, failover := range map[time.Duration]time.Duration{
		120 * time.Millisecond: 1100 * time.Millisecond,
		400 * time.Millisecond: 2200 * time.Millisecond,
	} {
		testkit.Simulate(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer time.Sleep(time.Minute)
			defer cancel()
			sim := newSimulation(t, 1 /* seed */)
			h1 := sim.start(ctx, "h1")
			sim.timeUntil(func() bool { return sim.holder() == "h1" })
			h2 := sim.start(ctx, "h2")
			sim.withLock(func() { h1.latency, h2.latency = roundTrip/2, roundTrip/2 })
			time.Sleep(time.Minute)
			sim.withLock(func() {
				if len(sim.moves) != 1 {
					t.Errorf("round trip %s: moves: %v", roundTrip, sim.moves)
				}
				h1.partitioned = true
			})
			if took := sim.timeUntil(func() bool { return sim.holder() == "h2" }); took > failover {
				t.Errorf("round trip %s: failover after %s", roundTrip, took)
			}
		})
	}
}

func TestParseAddress(t *testing.T) {
	for _, text := range []string{"10.0.0.100/24", "10.0.0.100/32", "fd00::100/64 dev=eth1"} {
		if a, err := ParseAddress(text); err != nil || a.String() != text {
			t.Errorf("%s: %s, %v", text, a, err)
		}
	}
	if a, err := ParseAddress(" 10.0.0.100 "); err != nil || a.String() != "10.0.0.100/32" {
		t.Errorf("%s, %v", a, err)
	}
	for _, text := range []string{"", "h1", "127.0.0.5/8", "::ffff:10.0.0.1", "0.0.0.0/0", "224.0.0.1/4", "10.0.0.1/33", "10.0.0.1/24 eth0", "10.0.0.1/24 dev=", "10.0.0.1/24 dev=muchtoolongname1"} {
		if a, err := ParseAddress(text); err == nil {
			t.Errorf("%s: %s", text, a)
		}
	}
}
