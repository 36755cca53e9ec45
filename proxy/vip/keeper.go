package vip

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"pingd/kv/backoff"
)

const (
	// renewInterval is how often the holder renews a lease.
	renewInterval = 200 * time.Millisecond
	// delayPerHeldAddress delays taking a free address, once for each address that the machine
	// already holds, so that the machine with the fewest addresses wins.
	delayPerHeldAddress = 50 * time.Millisecond
	// retryInterval is the pause when this machine cannot take a free address.
	retryInterval = 100 * time.Millisecond
	// balanceAfter is how long a machine must have been able to serve before it asks for its share
	// of the addresses. wishInterval is the pause after each such request.
	balanceAfter = 10 * time.Second
	wishInterval = 5 * time.Second
	// reservationTime is how long a released address is reserved for the machine that asked for it.
	reservationTime = 300 * time.Millisecond
	// reportTroubleAfter is how long an error must last to be logged. It exceeds a failover of the store.
	reportTroubleAfter = 5 * time.Second
	// notifyPenaltyTime is how long a machine whose Notify has failed does not ask for its share.
	notifyPenaltyTime = 10 * time.Minute
)

// Store holds the leases.
type Store interface {
	// Swap sets key to new if its value is old, and returns the value that the key has afterwards.
	// The empty string stands for a missing key.
	Swap(ctx context.Context, key, old, new string) (now string, err error)
	// Watch calls fn with all keys that begin with the prefix, now and after each change.
	Watch(ctx context.Context, prefix string, fn func(values map[string]string)) error
}

// ErrLate is the result of an Activate that came too late after its BeginRenewal.
var ErrLate = errors.New("the store's reply came too late")

// Network changes the addresses of this machine.
type Network interface {
	// Standby is called regularly while this machine does not hold the address. It keeps the address
	// silent, and returns an error if the machine could not use the address now.
	Standby(a Address) error
	// BeginRenewal is called before each request to the store. It starts a lease that ends after
	// within+MaxActiveTime(). within is the time allowed for the store's reply, one of replyTimes.
	BeginRenewal(a Address, within time.Duration) error
	// Activate lets the address answer, at most for MaxActiveTime() and never after the end of the
	// lease. It returns ErrLate if too little of the lease is left. fresh is true if the address is
	// new on its interface, so that the neighbours need an announcement.
	Activate(a Address) (fresh bool, err error)
	// MaxActiveTime returns how long the address may keep answering after a call to Activate.
	MaxActiveTime() time.Duration
	// Remove silences the address.
	Remove(a Address) error
	// Announce tells the neighbours where the address is.
	Announce(a Address) error
	// Probe forgets earlier claims, and asks the neighbours who has the address.
	Probe(a Address) error
	// Claim returns a claim that has arrived since the last call. A later call may verify it.
	Claim(a Address) Claim
}

// Config configures a Keeper.
type Config struct {
	Name      string // of this node
	Addresses []Address
	Store     Store
	Network   Network
	// Serves returns nil while this machine can serve clients.
	Serves func() error
	// Notify tells a cloud that this machine has taken or released an address. It is called again
	// until it succeeds or the state changes. The first line of its error is published in the
	// lease. If Notify is nil, the address moves by ARP or neighbour discovery alone.
	Notify func(ctx context.Context, a Address, held bool) error
	// Abandoned, if not nil, is called when this machine takes an address from a machine that has
	// stopped renewing its lease. It must not block.
	Abandoned func(holder string)
	Log       *slog.Logger
}

// Keeper competes for the addresses.
type Keeper struct {
	cfg       Config
	leases    map[Address]*observedLease
	notifiers map[Address]*notifier // empty without Config.Notify

	mu       sync.Mutex
	held     map[Address]bool
	unusable map[Address]bool // Network.Standby has failed, for example because the link is down
}

// New returns a Keeper. Run starts it.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, leases: map[Address]*observedLease{}, notifiers: map[Address]*notifier{}, held: map[Address]bool{}, unusable: map[Address]bool{}}
	for _, a := range cfg.Addresses {
		k.leases[a] = &observedLease{changed: make(chan struct{}, 1)}
		if cfg.Notify != nil {
			k.notifiers[a] = &notifier{cfg: &k.cfg, address: a, wake: make(chan struct{}, 1)}
		}
	}
	return k
}

// Run competes for the addresses until ctx is done, and then releases the addresses that it holds.
func (k *Keeper) Run(ctx context.Context) error {
	stopNotifiers := k.startNotifiers(ctx)
	defer stopNotifiers()
	var all sync.WaitGroup
	all.Go(func() {
		for ctx.Err() == nil {
			_ = k.cfg.Store.Watch(ctx, KeyPrefix, func(values map[string]string) {
				for a, lease := range k.leases {
					key := KeyPrefix + a.Addr().String()
					lease.set(values[key], values[key+wishSuffix])
				}
			})
			backoff.Sleep(ctx, renewInterval) // the store is unavailable
		}
	})
	all.Go(func() { k.balance(ctx) })
	for a, lease := range k.leases {
		all.Go(func() { k.competeFor(ctx, a, lease) })
	}
	all.Wait()
	return nil
}

// startNotifiers starts the notifiers. They outlive ctx, so that they can report the last releases.
func (k *Keeper) startNotifiers(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopping := make(chan struct{})
	var all sync.WaitGroup
	for _, n := range k.notifiers {
		all.Go(func() { n.run(ctx, stopping) })
	}
	return func() {
		defer cancel()
		close(stopping)
		deadline := time.AfterFunc(lastNotifyTime, cancel)
		defer deadline.Stop()
		all.Wait()
	}
}

// Status is the state of one address.
type Status struct {
	Address string `json:"address"`
	Lease   Lease  `json:"lease"` // as this machine last saw it
	Here    bool   `json:"here"`
	// Alive is false if no machine has the address: the lease is not renewed.
	Alive bool `json:"alive"`
	// ReleaseError is why this machine has not yet reported its release of the address.
	ReleaseError string `json:"release_error,omitempty"`
}

// Statuses holds the Status of every address.
type Statuses struct {
	Addresses []Status `json:"addresses"`
}

// Status returns the current state. The result has the type *Statuses.
func (k *Keeper) Status() any {
	list := []Status{}
	for _, a := range k.cfg.Addresses {
		observed := k.leases[a]
		value, _ := observed.get()
		l := ParseLease(value)
		_, wait := observed.timeUntilFree("" /* for any machine */)
		k.mu.Lock()
		here := k.held[a]
		k.mu.Unlock()
		status := Status{Address: a.Addr().String(), Lease: l, Here: here, Alive: l.Holder != "" && l.Rival == "" && wait > 0}
		if n := k.notifiers[a]; n != nil {
			if state := n.state(); !state.held && state.err != nil {
				status.ReleaseError = k.describeNotifyError(state.err)
			}
		}
		list = append(list, status)
	}
	return &Statuses{Addresses: list}
}

func (k *Keeper) describeNotifyError(err error) string {
	return "--vip-notify failed on " + k.cfg.Name + ": " + firstLine(err)
}

// firstLine returns the text of an error without its hint or details.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

// competeFor competes for one address until ctx is done. It waits for the lease to become free,
// holds it as long as possible, and starts again.
func (k *Keeper) competeFor(ctx context.Context, a Address, lease *observedLease) {
	var holdFailure, standbyFailure lastingError
	var missedRenewal time.Time // the last overdue renewal for which the lease was reread
	var standbyChecked time.Time
	var standbyErr error
	for ctx.Err() == nil {
		if time.Since(standbyChecked) >= renewInterval {
			standbyChecked = time.Now()
			standbyErr = k.enterStandby(a)
			if standbyFailure.shouldReport(standbyErr) {
				k.cfg.Log.Warn("this machine cannot take a virtual address", "address", a, "err", standbyErr)
			}
		}
		old, wait := lease.timeUntilFree(k.cfg.Name)
		// If the holder's renewal is overdue, reread the lease once.
		if due := lease.nextRenewalDue(); wait > 0 && !due.Equal(missedRenewal) {
			wait = min(wait, time.Until(due))
			if wait <= 0 {
				missedRenewal = due
				go k.rereadLease(ctx, a, lease)
				continue
			}
		}
		if wait <= 0 { // the lease is free
			delay := time.Duration(k.countHeld()[k.cfg.Name]) * delayPerHeldAddress
			if standbyErr != nil || k.cfg.Serves() != nil {
				wait = retryInterval
			} else if delay == 0 || lease.staysUnchanged(ctx, delay, old) {
				err := k.hold(ctx, a, lease, old)
				if holdFailure.shouldReport(err) {
					k.cfg.Log.Warn("could not take a virtual address, retrying", "address", a, "err", err)
				}
				if err != nil {
					backoff.Sleep(ctx, retryInterval)
				}
			}
		}
		// Wake up when the lease may be free or the next standby check is due, whichever comes first.
		untilStandbyCheck := renewInterval - time.Since(standbyChecked)
		t := time.NewTimer(max(min(wait, untilStandbyCheck), time.Millisecond))
		select {
		case <-ctx.Done():
		case <-lease.changed:
		case <-t.C:
		}
		t.Stop()
	}
}

// enterStandby keeps an address silent while this machine does not hold it, and records whether the
// machine could take it.
func (k *Keeper) enterStandby(a Address) error {
	err := k.cfg.Network.Standby(a)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unusable[a] = err != nil
	return err
}

// rereadLease reads a lease whose renewal is overdue. The holder may be fine while the store node
// that serves this machine's watch has failed. A direct request finds another node sooner than the
// watch does.
func (k *Keeper) rereadLease(ctx context.Context, a Address, lease *observedLease) {
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	old, _ := lease.get()
	// Store has no Get. A swap with a value that no lease has changes nothing and returns the
	// lease.
	if current, err := k.cfg.Store.Swap(ctx, KeyPrefix+a.Addr().String(), "?", "?"); err == nil {
		lease.advance(old, current)
	}
}

// lastingError tracks an error that keeps this machine from taking an address, so that it is logged
// only if it lasts.
type lastingError struct {
	since    time.Time
	reported bool
}

// shouldReport records the result of an attempt. It returns true once, when attempts have been
// failing for reportTroubleAfter.
func (t *lastingError) shouldReport(err error) bool {
	switch {
	case err == nil || errors.Is(err, errTaken):
		*t = lastingError{}
	case t.since.IsZero():
		t.since = time.Now()
	case !t.reported && time.Since(t.since) > reportTroubleAfter:
		t.reported = true
		return true
	}
	return false
}

// staysUnchanged waits, and then reports whether the lease still has the given value.
func (s *observedLease) staysUnchanged(ctx context.Context, wait time.Duration, value string) bool {
	backoff.Sleep(ctx, wait)
	current, _ := s.get()
	return current == value && ctx.Err() == nil
}

// countHeld returns the number of addresses that each machine holds.
func (k *Keeper) countHeld() map[string]int {
	n := map[string]int{}
	for _, s := range k.leases {
		value, _ := s.get()
		if l := ParseLease(value); l.Holder != "" && l.Holder != k.cfg.Name {
			n[l.Holder]++
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	n[k.cfg.Name] = len(k.held)
	return n
}

// balance asks other machines for the addresses that this machine should have.
func (k *Keeper) balance(ctx context.Context) {
	var servingSince time.Time
	for ; ctx.Err() == nil; backoff.Sleep(ctx, time.Second) {
		if k.cfg.Serves() != nil {
			servingSince = time.Time{}
			continue
		}
		if servingSince.IsZero() {
			servingSince = time.Now()
		}
		if time.Since(servingSince) < balanceAfter {
			continue
		}
		counts := k.countHeld()
		for _, a := range k.cfg.Addresses {
			value, wish := k.leases[a].get()
			if wish == k.cfg.Name || !k.shouldRequest(a, ParseLease(value), counts) {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			// a failure is retried later
			_, _ = k.cfg.Store.Swap(ctx, KeyPrefix+a.Addr().String()+wishSuffix, wish, k.cfg.Name)
			cancel()
			backoff.Sleep(ctx, wishInterval)
			break
		}
	}
}

// shouldRequest reports whether this machine should ask for an address, either because its holder
// cannot move it in the cloud, or because the holder has at least two addresses more than this
// machine.
func (k *Keeper) shouldRequest(a Address, l Lease, counts map[string]int) bool {
	k.mu.Lock()
	unusable := k.unusable[a]
	k.mu.Unlock()
	n := k.notifiers[a]
	switch {
	case unusable || l.Holder == "" || l.Holder == k.cfg.Name:
		return false
	case l.notifyIsStuck():
		return true
	case n != nil && n.failedWithin(notifyPenaltyTime):
		return false
	}
	return counts[l.Holder] >= counts[k.cfg.Name]+2
}

// setHeld records whether this machine has the address, and triggers Notify.
func (k *Keeper) setHeld(a Address, held bool) {
	k.mu.Lock()
	if held {
		k.held[a] = true
	} else {
		delete(k.held, a)
	}
	k.mu.Unlock()
	if n := k.notifiers[a]; n != nil {
		n.set(held)
	}
}

// errTaken means that another machine got the lease first.
var errTaken = errors.New("another machine has it")
