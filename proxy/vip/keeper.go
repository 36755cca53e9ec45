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
	renewTime     = 200 * time.Millisecond
	perHeld       = 50 * time.Millisecond // the more addresses a machine holds, the later it takes another one
	pollServing   = 100 * time.Millisecond
	settled       = 10 * time.Second // a machine that has served for so long asks for its share
	wishTime      = 5 * time.Second
	reservedFor   = 300 * time.Millisecond
	troubleIsTold = 5 * time.Second // after a fail-over of the store
	// shunTime is how long a machine whose Notify has failed does not ask for its share.
	shunTime = 10 * time.Minute
)

// Store holds the leases.
type Store interface {
	// Swap changes the value of key if it is old, and returns the value that it has then. "" stands
	// for no key.
	Swap(ctx context.Context, key, old, new string) (now string, err error)
	// Watch calls fn with all keys that begin with the prefix, now and after each change.
	Watch(ctx context.Context, prefix string, fn func(values map[string]string)) error
}

// ErrLate is the result of a Set that came too late after its Ask.
var ErrLate = errors.New("the store's answer came too late")

// Network changes the addresses of this machine.
type Network interface {
	// Standby is called regularly while this machine does not hold the address. It keeps the address
	// silent, and returns an error if the machine could not use the address now.
	Standby(a Address) error
	// Ask comes before each request to the store. It starts a lease that ends after within+Lasts().
	// within is one of replyTimes.
	Ask(a Address, within time.Duration) error
	// Set lets the address answer, at most for Lasts() and never after the end of the lease. It
	// returns ErrLate if too little of the lease is left. fresh is true if the address is new on its
	// interface, so that the neighbours need an announcement.
	Set(a Address) (fresh bool, err error)
	Lasts() time.Duration
	// Remove silences the address.
	Remove(a Address) error
	// Announce tells the neighbours where the address is.
	Announce(a Address) error
	// Probe forgets earlier claims, and asks the neighbours who has the address.
	Probe(a Address) error
	// Claim returns a claim that has arrived since the last call. A later call may verify it.
	Claim(a Address) Claim
}

// Config of a Keeper.
type Config struct {
	Name      string // of this node
	Addresses []Address
	Store     Store
	Network   Network
	// Serves returns nil while this machine can serve visitors.
	Serves func() error
	// Notify tells a cloud that this machine has taken or released an address. It is called again
	// until it succeeds or the state changes. The first line of its error is published in the lease.
	// nil: the address moves by ARP or neighbour discovery alone.
	Notify func(ctx context.Context, a Address, held bool) error
	// Abandoned is called when this machine takes an address from another one that has stopped
	// renewing its lease. It must not block. nil: nothing is called.
	Abandoned func(holder string)
	Log       *slog.Logger
}

// Keeper competes for the addresses.
type Keeper struct {
	cfg       Config
	seen      map[Address]*seen
	notifiers map[Address]*notifier // empty without Config.Notify

	mu       sync.Mutex
	held     map[Address]bool
	unusable map[Address]bool // Network.Standby has failed, for example because the link is down
}

// New returns a Keeper. Run starts it.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, seen: map[Address]*seen{}, notifiers: map[Address]*notifier{}, held: map[Address]bool{}, unusable: map[Address]bool{}}
	for _, a := range cfg.Addresses {
		k.seen[a] = &seen{changed: make(chan struct{}, 1)}
		if cfg.Notify != nil {
			k.notifiers[a] = &notifier{cfg: &k.cfg, address: a, wake: make(chan struct{}, 1)}
		}
	}
	return k
}

// Run competes until ctx ends, and then gives up what it holds.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.startNotifiers(ctx)()
	var all sync.WaitGroup
	all.Go(func() {
		for ctx.Err() == nil {
			_ = k.cfg.Store.Watch(ctx, KeyPrefix, func(values map[string]string) {
				for a, s := range k.seen {
					key := KeyPrefix + a.Addr().String()
					s.set(values[key], values[key+wishSuffix])
				}
			})
			backoff.Sleep(ctx, renewTime) // no store answers
		}
	})
	all.Go(func() { k.balance(ctx) })
	for a, s := range k.seen {
		all.Go(func() { k.keep(ctx, a, s) })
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
	Lease   Lease  `json:"lease"` // as this machine has seen it last
	Here    bool   `json:"here"`
	// Alive is false if no machine has the address: the lease is not renewed.
	Alive bool `json:"alive"`
	// ReleaseError is why this machine has not yet reported its release of the address.
	ReleaseError string `json:"release_error,omitempty"`
}

// Statuses are those of all addresses.
type Statuses struct {
	Addresses []Status `json:"addresses"`
}

// Status returns Statuses.
func (k *Keeper) Status() any {
	list := []Status{}
	for _, a := range k.cfg.Addresses {
		s := k.seen[a]
		value, _ := s.get()
		l := ParseLease(value)
		_, wait := s.free("")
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
	return &Statuses{list}
}

func (k *Keeper) describeNotifyError(err error) string {
	return "--vip-notify failed on " + k.cfg.Name + ": " + firstLine(err)
}

// firstLine returns the text of an error without its hint or details.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

// keep competes for one address.
func (k *Keeper) keep(ctx context.Context, a Address, s *seen) {
	var trouble, standbyTrouble trouble
	var missed time.Time // when the renewal that is due now is missed
	var checked time.Time
	var standbyErr error
	for ctx.Err() == nil {
		if time.Since(checked) >= renewTime {
			checked = time.Now()
			standbyErr = k.standby(a)
			if standbyTrouble.tell(standbyErr) {
				k.cfg.Log.Warn("this machine cannot take a virtual address", "address", a, "err", standbyErr)
			}
		}
		old, wait := s.free(k.cfg.Name)
		if at := s.due(); wait > 0 && !at.Equal(missed) {
			if wait = min(wait, time.Until(at)); wait <= 0 {
				missed = at
				go k.ask(ctx, a, s)
				continue
			}
		}
		if wait <= 0 {
			delay := time.Duration(k.counts()[k.cfg.Name]) * perHeld
			if standbyErr != nil || k.cfg.Serves() != nil {
				wait = pollServing
			} else if delay == 0 || s.unchanged(ctx, delay, old) {
				err := k.hold(ctx, a, s, old)
				if trouble.tell(err) {
					k.cfg.Log.Warn("could not take a virtual address, retrying", "address", a, "err", err)
				}
				if err != nil {
					backoff.Sleep(ctx, pollServing)
				}
			}
		}
		t := time.NewTimer(max(min(wait, renewTime-time.Since(checked)), time.Millisecond))
		select {
		case <-ctx.Done():
		case <-s.changed:
		case <-t.C:
		}
		t.Stop()
	}
}

// standby keeps an address silent that this machine does not hold, and records whether the machine
// could take it.
func (k *Keeper) standby(a Address) error {
	err := k.cfg.Network.Standby(a)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unusable[a] = err != nil
	return err
}

// ask reads a lease that was not renewed in time. The node that this machine watches it at may have
// gone, and the next question then finds another one at once.
func (k *Keeper) ask(ctx context.Context, a Address, s *seen) {
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	old, _ := s.get()
	if now, err := k.cfg.Store.Swap(ctx, KeyPrefix+a.Addr().String(), "?", "?"); err == nil {
		s.advance(old, now)
	}
}

// trouble is what keeps this machine from taking an address.
type trouble struct {
	since time.Time
	told  bool
}

// tell reports, once, that there has been trouble for longer than a fail-over of the store takes.
func (t *trouble) tell(err error) bool {
	switch {
	case err == nil || errors.Is(err, errTaken):
		*t = trouble{}
	case t.since.IsZero():
		t.since = time.Now()
	case !t.told && time.Since(t.since) > troubleIsTold:
		t.told = true
		return true
	}
	return false
}

// unchanged waits, and reports whether the value is the same then.
func (s *seen) unchanged(ctx context.Context, wait time.Duration, value string) bool {
	backoff.Sleep(ctx, wait)
	now, _ := s.get()
	return now == value && ctx.Err() == nil
}

// counts returns how many addresses each machine has.
func (k *Keeper) counts() map[string]int {
	n := map[string]int{}
	for _, s := range k.seen {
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
	var serving time.Time
	for ; ctx.Err() == nil; backoff.Sleep(ctx, time.Second) {
		if k.cfg.Serves() != nil {
			serving = time.Time{}
			continue
		}
		if serving.IsZero() {
			serving = time.Now()
		}
		if time.Since(serving) < settled {
			continue
		}
		n := k.counts()
		for _, a := range k.cfg.Addresses {
			value, wish := k.seen[a].get()
			if wish == k.cfg.Name || !k.wants(a, ParseLease(value), n) {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			_, _ = k.cfg.Store.Swap(ctx, KeyPrefix+a.Addr().String()+wishSuffix, wish, k.cfg.Name) // else again later
			cancel()
			backoff.Sleep(ctx, wishTime)
			break
		}
	}
}

// wants reports whether this machine should ask for an address: its holder cannot move it in the
// cloud, or has at least two addresses more than this machine.
func (k *Keeper) wants(a Address, l Lease, counts map[string]int) bool {
	k.mu.Lock()
	unusable := k.unusable[a]
	k.mu.Unlock()
	n := k.notifiers[a]
	switch {
	case unusable || l.Holder == "" || l.Holder == k.cfg.Name:
		return false
	case l.stuck():
		return true
	case n != nil && n.failedWithin(shunTime):
		return false
	}
	return counts[l.Holder] >= counts[k.cfg.Name]+2
}

// mark records whether the address is here, and calls Notify.
func (k *Keeper) mark(a Address, here bool) {
	k.mu.Lock()
	if here {
		k.held[a] = true
	} else {
		delete(k.held, a)
	}
	k.mu.Unlock()
	if n := k.notifiers[a]; n != nil {
		n.set(here)
	}
}

// errTaken is the result of a lease that another machine got first.
var errTaken = errors.New("another machine has it")
