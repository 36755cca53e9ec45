package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/backoff"
)

const (
	// removedTime is how long a backend stays reachable after it has left the list and has no open
	// connections, so that closing connections can finish.
	removedTime = 2 * closingTimeout
	// servingTime is how long a Balancer still counts as serving after the last accepted probe. A short
	// overload of all backends must not make every proxy give up the virtual address.
	servingTime = 5 * time.Second
)

// Balancer forwards the connections to one virtual address and port. Create it with New.
type Balancer struct {
	cfg    Config
	table  *table
	prober *prober

	// Only the goroutine of Run uses these fields.
	link       *link
	linkErr    error                  // of the last refresh of link and of the address on lo
	refreshed  time.Time              // when link and the address on lo were last refreshed
	targets    map[netip.Addr]*target // the backend machines, with their probe state
	isBackend  bool                   // this machine has been a backend, so other proxies may have flows to it
	lastLogged string                 // the last error of a round

	closeOnce  sync.Once
	active     atomic.Bool
	reassigned chan struct{} // asks for a count of the flows after a change of the buckets

	mu           sync.Mutex // protects the fields below; no other lock is taken while it is held
	backends     map[string]backendReport
	failure      error // of the last round
	lastAccepted time.Time
	open, totals map[backendID]int64 // connections of each backend: open now, and since the start
	sharedIDs    map[backendID]bool  // the backends of the flows in the store
}

// backendReport is the state of a listed backend after a round.
type backendReport struct {
	id      backendID
	problem string
}

// New checks the configuration and the kernel, and creates the table. A Balancer that never runs must
// be closed.
func New(cfg Config) (*Balancer, error) {
	b := &Balancer{cfg: cfg, targets: map[netip.Addr]*target{}, reassigned: make(chan struct{}, 1)}
	var err error
	if b.link, err = findLink(&cfg); err != nil {
		return nil, err
	}
	if !b.link.anySourceFor(cfg.Addr.Addr()).IsValid() {
		return nil, fmt.Errorf("%s needs an address of its own in the address family of %s to probe the backends", b.link.name, cfg.Addr.Addr())
	}
	for i := range cfg.Configured {
		if backend := &cfg.Configured[i]; backend.IP.IsValid() {
			if err := b.checkBackend(backend); err != nil {
				return nil, fmt.Errorf("backend %s: %w\nhint: without return=direct, pingd proxies the connections", backend.Name, err)
			}
		}
	}
	if b.prober, err = newProber(cfg.Addr); err != nil {
		return nil, err
	}
	if b.table, err = newTable(&cfg, b.link, b.prober.port); err != nil {
		b.prober.close()
		return nil, err
	}
	return b, nil
}

// checkBackend returns an error if packets cannot be forwarded to a backend.
func (b *Balancer) checkBackend(backend *Backend) error {
	if err := CheckBackend(&backend.Backend, b.cfg.Addr.Port()); err != nil {
		return err
	}
	if !backend.IP.IsValid() {
		return errors.New("the name has not been resolved")
	}
	if backend.IP == b.cfg.Addr.Addr() || slices.Contains(b.cfg.Virtual, backend.IP) {
		return fmt.Errorf("%s is a virtual address, and direct return needs the backend's own address", backend.IP)
	}
	if _, ok := b.link.sourceFor(backend.IP); !ok {
		return fmt.Errorf("%s is not in a network of %s, and direct return cannot cross a router", backend.IP, b.link.name)
	}
	return nil
}

// Close removes the addresses from lo and deletes the table. In the opposite order, the local TCP
// stack would reset the connections of other backends.
func (b *Balancer) Close() (err error) {
	b.closeOnce.Do(func() {
		err = b.cfg.Loopback.Close()
		b.table.close()
		b.prober.close()
	})
	return err
}

// Run keeps the table up to date until ctx ends, and then closes the Balancer.
func (b *Balancer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { b.watchOwnFlows(ctx) })
	if b.cfg.Store != nil {
		wg.Go(func() { b.watchSharedFlows(ctx) })
	}
	for {
		b.runRound()
		// A ticker would shorten the round after a delay, and replies would be missed.
		if !backoff.Sleep(ctx, probeInterval) {
			break
		}
		results := b.prober.collect(b.link, b.targets)
		for ip, t := range b.targets {
			t.observe(results[ip])
		}
	}
	if err := b.publishLocalFlows(context.WithoutCancel(ctx)); err != nil {
		b.cfg.Logger.Warn("could not share the open connections of this machine's backend", "err", err)
	}
	if err := b.Close(); err != nil {
		b.cfg.Logger.Warn("could not undo the setup for direct return", "err", err)
	}
	wg.Wait()
}

// runRound brings the table in line with the backends, and sends the next probes.
func (b *Balancer) runRound() {
	list, checked := b.cfg.Backends()
	reports := b.updateTargets(list)
	if time.Since(b.refreshed) >= RenewInterval {
		b.refreshed = time.Now()
		b.linkErr = b.refreshLink()
	}
	err := b.updateTable(checked)
	b.report(reports, err)
	err = cmp.Or(err, b.linkErr)
	if err == nil {
		b.lastLogged = ""
	} else if err.Error() != b.lastLogged {
		b.lastLogged = err.Error()
		b.cfg.Logger.Error("could not update direct return, retrying", "err", err)
	}
	for _, t := range b.targets {
		b.prober.probe(b.link, t)
	}
}

// updateTargets applies the list of backends, and returns their reports by name.
func (b *Balancer) updateTargets(list []Backend) map[string]backendReport {
	now := time.Now()
	// Reset every target. The loop below gives weights back to those that are listed and healthy.
	for _, t := range b.targets {
		t.weight, t.backup = 0, true
	}
	reports := make(map[string]backendReport, len(list))
	for i := range list {
		backend := &list[i]
		if err := b.checkBackend(backend); err != nil {
			reports[backend.Name] = backendReport{problem: err.Error()}
			continue
		}
		t := b.targets[backend.IP]
		if t == nil {
			t = &target{ip: backend.IP, id: idOf(backend.IP), seq: rand.Uint32(), backup: true}
			b.targets[t.ip] = t
		}
		t.lastNeeded, t.local = now, slices.Contains(b.link.machineAddrs, t.ip)
		if t.local && !b.isBackend {
			b.isBackend, b.refreshed = true, time.Time{} // adds the address to lo in this round
		}
		if backend.Healthy { // several names may stand for one machine
			t.weight, t.backup = max(t.weight, backend.Weight), t.backup && backend.Backup
		}
		reports[backend.Name] = backendReport{id: t.id, problem: t.problem(b.cfg.Addr)}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// Forget a target some time after it has left the list and its last connection has ended.
	for ip, t := range b.targets {
		if t.state != lost && (b.open[t.id] > 0 || b.sharedIDs[t.id]) {
			t.lastNeeded = now
		}
		if now.Sub(t.lastNeeded) > removedTime {
			delete(b.targets, ip)
		}
	}
	return reports
}

// refreshLink follows changes of the interface, and renews the address on lo.
func (b *Balancer) refreshLink() error {
	var renewErr error
	if b.isBackend {
		renewErr = b.cfg.Loopback.Renew(b.cfg.Addr.Addr())
	}
	l, err := findLink(&b.cfg)
	if err == nil {
		b.link, err = l, b.table.setLink(l)
	}
	return errors.Join(renewErr, err)
}

// updateTable writes the routes. Forwarding starts only when the state of every backend is known,
// because incomplete buckets would send open connections to the wrong backends.
func (b *Balancer) updateTable(checked bool) error {
	r := routes{weights: selectWeights(b.targets), macs: map[backendID]macAddr{}}
	probed := true
	for _, t := range b.targets {
		probed = probed && t.state != unprobed
		switch {
		case t.local:
			r.macs[t.id] = macAddr{} // the zero value means "deliver locally"
		case t.reachable():
			r.macs[t.id] = t.mac
		}
	}
	if !b.active.Load() && (!checked || !probed) {
		return nil
	}
	reassigned, err := b.table.setRoutes(r)
	if err != nil {
		return err
	}
	if !b.active.Load() {
		if err := b.table.activate(); err != nil {
			return err
		}
		b.active.Store(true)
		b.cfg.Logger.Info("direct return is active", "interface", b.link.name, "table", b.table.table.Name)
	}
	if reassigned {
		select {
		case b.reassigned <- struct{}{}:
		default:
		}
	}
	return nil
}

// report publishes the results of a round for Status and Serves, and logs what has changed.
func (b *Balancer) report(reports map[string]backendReport, failure error) {
	b.mu.Lock()
	previous := b.backends
	b.backends, b.failure = reports, failure
	for _, t := range b.targets {
		if t.weight > 0 && t.state == accepting {
			b.lastAccepted = time.Now()
		}
	}
	b.mu.Unlock()
	for name, current := range reports {
		before, known := previous[name]
		switch {
		case known && before.problem == current.problem: // unchanged
		case current.problem == notProbed:
		case current.problem == "":
			b.cfg.Logger.Info("backend accepts direct return", "backend", name)
		default:
			b.cfg.Logger.Warn("direct return to a backend does not work", "backend", name, "why", current.problem)
		}
	}
}

// Active reports whether the table forwards packets.
func (b *Balancer) Active() bool { return b.active.Load() }

// Serves returns nil if a client's connection would reach a backend, or else the reason.
func (b *Balancer) Serves() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil {
		return fmt.Errorf("direct return on %s: %w", b.cfg.Addr, b.failure)
	}
	if !b.active.Load() || time.Since(b.lastAccepted) > servingTime {
		return fmt.Errorf("no backend accepts direct return on %s; pingd servers shows why", b.cfg.Addr)
	}
	return nil
}

// Status returns the state of the named backend.
func (b *Balancer) Status(name string) BackendStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	report, known := b.backends[name]
	if !known {
		return BackendStatus{Problem: notProbed}
	}
	return BackendStatus{Problem: report.problem, Probed: report.problem != notProbed, Open: b.open[report.id], Total: b.totals[report.id]}
}
