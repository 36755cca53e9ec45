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
	// margin is for clocks that differ in speed, and for packets under way.
	margin = 20 * time.Millisecond
	// repeatAfter is the time between announcements once the first series is over.
	repeatAfter = 30 * time.Second
	// contestedAfter replaces repeatAfter when another device has claimed the address.
	contestedAfter = time.Second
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

// announcements are the pauses before neighbours are told about a new address: a packet may be lost,
// and a switch may need a moment.
var announcements = []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, time.Second, 5 * time.Second}

// tenure is the time for which this machine has the lease of an address.
type tenure struct {
	*Keeper
	a   Address
	key string
	s   *seen

	lease     Lease
	old, next string        // the value in the store; the one that is being written, if any
	asked     time.Time     // when that was tried first: it may have been written then
	within    time.Duration // the allowance for the store's reply
	expires   time.Time     // when the lease of the latest request ends

	until     time.Time // the address answers no longer than this; zero: it is not here
	announced int       // announcements so far
	last      time.Time // announcement
	contested bool      // a claim since then may have misled the neighbours

	conflict
}

// hold takes the lease and keeps the address until the lease is lost, this machine cannot serve
// or ctx ends. It returns an error if it never had the lease.
func (k *Keeper) hold(ctx context.Context, a Address, s *seen, old string) error {
	before := ParseLease(old)
	t := &tenure{Keeper: k, a: a, key: KeyPrefix + a.Addr().String(), s: s, old: old, within: replyTimes[0]}
	t.recentlyHeld = s.inUse()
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
			if t.lease.N == 1 {
				return errTaken
			}
			return t.end(ctx, errTaken)
		}
		if err == nil && abandoned {
			abandoned = false
			k.cfg.Abandoned(before.Holder)
		}
		if err == nil {
			if err = t.use(ctx); errors.Is(err, ErrLate) {
				began, err = time.Time{}, nil
			} else if err != nil {
				_ = t.end(ctx, err)
				return err
			}
		}
		if err != nil && time.Now().After(t.until) {
			_ = t.end(ctx, fmt.Errorf("the lease could not be renewed in time: %w", err))
			return err
		}
		backoff.Sleep(ctx, renewTime-time.Since(began))
		if ctx.Err() != nil {
			return t.end(ctx, errors.New("pingd stops"))
		}
		if err := k.cfg.Serves(); err != nil {
			return t.end(ctx, err)
		}
		if to, why := t.successor(); to != "" {
			t.lease.For = to
			return t.end(ctx, why)
		}
	}
}

// successor returns a machine that has asked for the address and should get it, with the reason.
func (t *tenure) successor() (name string, why error) {
	_, wish := t.s.get()
	if wish == "" || wish == t.cfg.Name {
		return "", nil
	}
	if t.lease.stuck() {
		if state := t.notifiers[t.a].state(); state.held && !state.done && time.Since(state.since) >= notifyHandOver {
			return wish, fmt.Errorf("its --vip-notify did not succeed for %.0f s", notifyHandOver.Seconds())
		}
	}
	if n := t.counts(); n[t.cfg.Name] >= n[wish]+2 {
		return wish, fmt.Errorf("%s has fewer addresses", wish)
	}
	return "", nil
}

// recordNotify copies the progress of Config.Notify into the lease.
func (t *tenure) recordNotify() {
	n := t.notifiers[t.a]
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

// renew writes the next value. ours is false if another machine has replaced the last one.
func (t *tenure) renew(ctx context.Context) (ours bool, err error) {
	if t.next == "" {
		t.lease.N++
		t.recordNotify()
		t.lease.WaitMS = (t.within + t.cfg.Network.Lasts() + margin).Milliseconds()
		if err := t.cfg.Network.Ask(t.a, t.within); err != nil {
			return false, err
		}
		t.next, t.asked = t.lease.String(), time.Now()
		t.expires = t.asked.Add(t.lease.Wait())
	}
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	now, err := t.cfg.Store.Swap(ctx, t.key, t.old, t.next)
	if err != nil {
		return false, err
	}
	if now != t.next {
		t.s.advance(t.old, now)
		return false, nil
	}
	t.old, t.next = t.next, ""
	t.within = chooseReplyTime(time.Since(t.asked))
	return true, nil
}

// use lets the address answer for a while longer, unless a foreign machine uses it.
func (t *tenure) use(ctx context.Context) error {
	if rival := t.findRival(ctx); rival != "" {
		if t.lease.Rival == "" {
			t.cfg.Log.Error("another machine uses a virtual address, so pingd does not: give that machine another address", "address", t.a, "hardware address", rival)
		}
		t.lease.Rival = rival
		return t.withdraw()
	}
	if t.lease.Rival != "" {
		t.cfg.Log.Info("no other machine uses the virtual address any more", "address", t.a)
		t.lease.Rival = ""
	}
	fresh, err := t.cfg.Network.Set(t.a)
	if err != nil {
		return err
	}
	taken := t.until.IsZero()
	t.until = t.expires
	if taken || fresh {
		t.restartAnnouncements()
	}
	t.announceIfDue()
	if taken {
		t.cfg.Log.Info("this machine has a virtual address", "address", t.a, "why", t.lease.Why)
		t.mark(t.a, true)
	}
	return nil
}

func (t *tenure) restartAnnouncements() { t.announced, t.last = 0, time.Time{} }

func (t *tenure) announceIfDue() {
	wait := repeatAfter
	if t.announced < len(announcements) {
		wait = announcements[t.announced]
	}
	if t.contested {
		wait = min(wait, contestedAfter)
	}
	if time.Since(t.last) < wait {
		return
	}
	t.announced++
	t.last, t.contested = time.Now(), false
	if err := t.cfg.Network.Announce(t.a); err != nil {
		t.cfg.Log.Warn("could not announce a virtual address to the neighbours", "address", t.a, "err", err)
	}
}

// withdraw removes the address. If the kernel refuses, it waits until the address is silent.
func (t *tenure) withdraw() error {
	if t.until.IsZero() {
		return nil
	}
	err := t.cfg.Network.Remove(t.a)
	if err != nil {
		t.cfg.Log.Warn("could not remove a virtual address; it goes by itself", "address", t.a, "err", err)
		time.Sleep(time.Until(t.until))
	}
	t.until = time.Time{}
	t.mark(t.a, false)
	return nil
}

// end removes the address and lets others take it at once. It returns nil.
func (t *tenure) end(ctx context.Context, why error) error {
	if !t.until.IsZero() {
		t.cfg.Log.Info("this machine gives up a virtual address", "address", t.a, "why", why)
	}
	t.recordNotify()
	_ = t.withdraw()
	if errors.Is(why, errTaken) {
		return nil
	}
	free := Lease{
		Since: time.Now().Round(time.Millisecond), Why: t.cfg.Name + " gave it up: " + firstLine(why),
		NotifyError: t.lease.NotifyError, Notified: t.lease.Notified,
	}
	if t.lease.For != "" {
		free.For, free.WaitMS = t.lease.For, reservedFor.Milliseconds()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), swapTimeout)
	defer cancel()
	for _, value := range []string{t.old, t.next} {
		if l := ParseLease(value); l.Run == t.lease.Run {
			_, _ = t.cfg.Store.Swap(ctx, t.key, value, free.String()) // else the lease ends soon
		}
	}
	if _, wish := t.s.get(); wish != "" {
		_, _ = t.cfg.Store.Swap(ctx, t.key+wishSuffix, wish, "")
	}
	return nil
}
