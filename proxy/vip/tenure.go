package vip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"pingd/kv/backoff"
)

const (
	// swapTimeout bounds one request to the store.
	swapTimeout = time.Second
	// leaseMargin allows for clocks that run at different speeds, and for packets in flight.
	leaseMargin = 20 * time.Millisecond
	// announceInterval is the time between announcements once the first series is over.
	announceInterval = 30 * time.Second
	// contestedAnnounceInterval replaces announceInterval when another device has claimed the address.
	contestedAnnounceInterval = time.Second
)

// replyTimes are the times that a lease can allow for the store's reply. A later reply shortens the
// time for which the address answers. A longer allowance delays a failover, so it is used only
// while the store is slow.
var replyTimes = []time.Duration{50 * time.Millisecond, 400 * time.Millisecond, swapTimeout}

// chooseReplyTime returns the allowance for the renewal after one that took this long.
func chooseReplyTime(took time.Duration) time.Duration {
	const tolerated = 100 * time.Millisecond
	for _, within := range replyTimes {
		if took <= within+tolerated {
			return within
		}
	}
	return swapTimeout
}

// initialAnnounceDelays are the pauses before the first announcements of a new address. It is
// announced several times because a packet may be lost, and a switch may need a moment.
var initialAnnounceDelays = []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, time.Second, 5 * time.Second}

// tenure is the state of one period during which this machine holds the lease of an address.
type tenure struct {
	*Keeper
	address  Address
	key      string
	observed *observedLease

	lease      Lease
	stored     string        // the value that this machine believes to be in the store
	writing    string        // the value that is being written, or empty
	writeBegan time.Time     // time of the first attempt to write it, which may already have succeeded
	replyTime  time.Duration // the allowance for the store's reply
	expires    time.Time     // when the lease of the latest request ends

	activeUntil   time.Time // the address answers until then at most; zero if it is not configured here
	announced     int       // number of announcements so far
	lastAnnounced time.Time
	contested     bool // a claim since the last announcement may have misled the neighbours

	conflict // what is known about rivals
}

// hold takes the lease, whose current value is old. It keeps the address until the lease is lost,
// this machine cannot serve, another machine should have it, or ctx is done. It returns an error if
// it could not take, renew or use the lease.
func (k *Keeper) hold(ctx context.Context, a Address, observed *observedLease, old string) error {
	before := ParseLease(old)
	t := &tenure{Keeper: k, address: a, key: KeyPrefix + a.Addr().String(), observed: observed, stored: old, replyTime: replyTimes[0]}
	t.recentlyHeld = observed.recentlyInUse()
	// Run identifies this tenure in the lease, and N counts its renewals.
	t.lease = Lease{Holder: k.cfg.Name, Run: fmt.Sprintf("%x", rand.Uint64()), Since: time.Now().Round(time.Millisecond), Why: before.Why}
	if k.cfg.Notify != nil {
		t.lease.NotifyError, t.lease.Notified = before.NotifyError, before.Notified
	}
	if old == "" {
		t.lease.Why = "nobody had it"
	}
	if before.Holder != "" {
		t.lease.Why = fmt.Sprintf("%s did not renew its lease for %.1f s", before.Holder, before.Wait().Seconds())
	}
	abandoned := before.Holder != "" && before.Holder != k.cfg.Name && k.cfg.Abandoned != nil
	for {
		began := time.Now()
		ours, err := t.renew(ctx)
		if err == nil && !ours {
			if t.lease.N == 1 { // this machine never got the lease
				return errTaken
			}
			t.release(ctx, errTaken)
			return nil
		}
		if err == nil && abandoned {
			abandoned = false
			k.cfg.Abandoned(before.Holder)
		}
		if err == nil {
			err = t.activate(ctx)
			if errors.Is(err, ErrLate) {
				began, err = time.Time{}, nil // renew again at once
			} else if err != nil {
				t.release(ctx, err)
				return err
			}
		}
		if err != nil && time.Now().After(t.activeUntil) {
			t.release(ctx, fmt.Errorf("the lease could not be renewed in time: %w", err))
			return err
		}
		backoff.Sleep(ctx, renewInterval-time.Since(began))
		if ctx.Err() != nil {
			t.release(ctx, errors.New("pingd stops"))
			return nil
		}
		if err := k.cfg.Serves(); err != nil {
			t.release(ctx, err)
			return nil
		}
		if to, why := t.successor(); to != "" {
			t.lease.For = to // release reserves the free lease for that machine
			t.release(ctx, why)
			return nil
		}
	}
}

// successor returns a machine that has asked for the address and should get it, with the reason. A
// machine gets it if this machine cannot move the address in the cloud, or holds at least two
// addresses more.
func (t *tenure) successor() (name string, why error) {
	_, wish := t.observed.get()
	if wish == "" || wish == t.cfg.Name {
		return "", nil
	}
	if t.lease.notifyIsStuck() {
		state := t.notifiers[t.address].state()
		if state.held && !state.done && time.Since(state.since) >= notifyGiveUpTime {
			return wish, fmt.Errorf("its --vip-notify did not succeed for %.0f s", notifyGiveUpTime.Seconds())
		}
	}
	if n := t.countHeld(); n[t.cfg.Name] >= n[wish]+2 {
		return wish, fmt.Errorf("%s has fewer addresses", wish)
	}
	return "", nil
}

// recordNotify copies the progress of Config.Notify into the lease.
func (t *tenure) recordNotify() {
	n := t.notifiers[t.address]
	if n == nil {
		return
	}
	state := n.state()
	t.lease.Pending = !state.held || !state.done
	switch {
	case !t.lease.Pending:
		t.lease.Notified, t.lease.NotifyError = t.cfg.Name, ""
	case state.held && state.err != nil:
		t.lease.NotifyError = t.describeNotifyError(state.err)
	}
}

// renew writes the next value of the lease, or retries the write that failed. ours is false if
// another machine has replaced the previous value.
func (t *tenure) renew(ctx context.Context) (ours bool, err error) {
	if t.writing == "" {
		t.lease.N++
		t.recordNotify()
		t.lease.WaitMS = (t.replyTime + t.cfg.Network.MaxActiveTime() + leaseMargin).Milliseconds()
		if err := t.cfg.Network.BeginRenewal(t.address, t.replyTime); err != nil {
			return false, err
		}
		t.writing, t.writeBegan = t.lease.String(), time.Now()
		t.expires = t.writeBegan.Add(t.lease.Wait())
	}
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	current, err := t.cfg.Store.Swap(ctx, t.key, t.stored, t.writing)
	if err != nil {
		return false, err
	}
	if current != t.writing {
		t.observed.advance(t.stored, current)
		return false, nil
	}
	t.stored, t.writing = t.writing, ""
	t.replyTime = chooseReplyTime(time.Since(t.writeBegan))
	return true, nil
}

// activate lets the address answer for the rest of the renewed lease, unless a rival uses it.
func (t *tenure) activate(ctx context.Context) error {
	if rival := t.findRival(ctx); rival != "" {
		if t.lease.Rival == "" {
			t.cfg.Log.Error("another machine uses a virtual address, so pingd does not: give that machine another address", "address", t.address, "hardware address", rival)
		}
		t.lease.Rival = rival
		t.withdraw()
		return nil
	}
	if t.lease.Rival != "" {
		t.cfg.Log.Info("no other machine uses the virtual address any more", "address", t.address)
		t.lease.Rival = ""
	}
	fresh, err := t.cfg.Network.Activate(t.address)
	if err != nil {
		return err
	}
	justTaken := t.activeUntil.IsZero()
	t.activeUntil = t.expires
	if justTaken || fresh {
		t.restartAnnouncements()
	}
	t.announceIfDue()
	if justTaken {
		t.cfg.Log.Info("this machine has a virtual address", "address", t.address, "why", t.lease.Why)
		t.setHeld(t.address, true)
	}
	return nil
}

func (t *tenure) restartAnnouncements() { t.announced, t.lastAnnounced = 0, time.Time{} }

// announceIfDue tells the neighbours where the address is, if the pause since the last announcement
// is over.
func (t *tenure) announceIfDue() {
	wait := announceInterval
	if t.announced < len(initialAnnounceDelays) {
		wait = initialAnnounceDelays[t.announced]
	}
	if t.contested {
		wait = min(wait, contestedAnnounceInterval)
	}
	if time.Since(t.lastAnnounced) < wait {
		return
	}
	t.announced++
	t.lastAnnounced, t.contested = time.Now(), false
	if err := t.cfg.Network.Announce(t.address); err != nil {
		t.cfg.Log.Warn("could not announce a virtual address to the neighbours", "address", t.address, "err", err)
	}
}

// withdraw removes the address. If the kernel refuses, it waits until the address is silent.
func (t *tenure) withdraw() {
	if t.activeUntil.IsZero() {
		return
	}
	err := t.cfg.Network.Remove(t.address)
	if err != nil {
		t.cfg.Log.Warn("could not remove a virtual address; it will expire by itself", "address", t.address, "err", err)
		time.Sleep(time.Until(t.activeUntil))
	}
	t.activeUntil = time.Time{}
	t.setHeld(t.address, false)
}

// release removes the address and frees the lease, so that another machine can take it at once.
func (t *tenure) release(ctx context.Context, why error) {
	if !t.activeUntil.IsZero() {
		t.cfg.Log.Info("this machine gives up a virtual address", "address", t.address, "why", why)
	}
	t.recordNotify()
	t.withdraw()
	if errors.Is(why, errTaken) {
		return
	}
	free := Lease{
		Since: time.Now().Round(time.Millisecond), Why: t.cfg.Name + " gave it up: " + firstLine(why),
		NotifyError: t.lease.NotifyError, Notified: t.lease.Notified,
	}
	if t.lease.For != "" {
		free.For, free.WaitMS = t.lease.For, reservationTime.Milliseconds()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), swapTimeout)
	defer cancel()
	// A write that failed may still have been applied, so try both values.
	for _, value := range []string{t.stored, t.writing} {
		if l := ParseLease(value); l.Run == t.lease.Run {
			_, _ = t.cfg.Store.Swap(ctx, t.key, value, free.String()) // if this fails, the lease expires soon
		}
	}
	if _, wish := t.observed.get(); wish != "" {
		_, _ = t.cfg.Store.Swap(ctx, t.key+wishSuffix, wish, "")
	}
}
