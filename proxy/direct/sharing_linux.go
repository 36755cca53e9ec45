package direct

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"time"

	"pingd/kv/backoff"
)

const (
	// countInterval is the shortest time between two regular readings of the flows.
	countInterval = time.Second
	// Reading many flows is expensive, so the pause after a reading grows with their number. The shorter
	// pause applies when the buckets have changed.
	pausePerFlow       = time.Millisecond
	urgentPausePerFlow = 50 * time.Microsecond
	// republishInterval is how often a key is renewed, and thereby cleared of ended flows.
	republishInterval = 30 * time.Second
	// formerHolderTime is how long a proxy keeps and publishes its flows after it has lost the address,
	// which it may regain after a failover of the store.
	formerHolderTime = 10 * time.Second
	storeTimeout     = 5 * time.Second
)

// keyPrefix begins the keys with the displaced flows of this address and port.
func (b *Balancer) keyPrefix() string { return "/pingd/direct/" + b.cfg.Addr.String() + "/" }

// publication is the key in which this proxy publishes its displaced flows while it holds the
// address. The key stays after the address has moved, because the next holder does not learn of a
// flow until the flow's next packet.
type publication struct {
	key     string
	flows   flows
	written time.Time
}

// watchOwnFlows counts the flows and publishes the displaced flows until ctx ends.
func (b *Balancer) watchOwnFlows(ctx context.Context) {
	var published publication
	var lastHeld time.Time
	pause, failing := countInterval, false
	for {
		select {
		case <-time.After(pause):
		case <-b.reassigned:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		if held, err := holdsAddress(b.cfg.Addr.Addr()); held || err != nil {
			lastHeld = now
		}
		// A former holder forgets its flows, because it will not see them end.
		forget := now.Sub(lastHeld) > formerHolderTime
		open, err := b.countFlows(forget)
		pause = max(countInterval, time.Duration(len(open))*pausePerFlow)
		switch {
		case err != nil: // logged below
		case forget:
			published = publication{}
		case b.cfg.Store != nil:
			err = b.publish(ctx, &published, open, b.table.currentBuckets())
		}
		if err != nil {
			pause = countInterval
			if !failing && ctx.Err() == nil {
				b.cfg.Logger.Warn("could not share the open connections of direct return, retrying", "err", err)
			}
		}
		failing = err != nil
		backoff.Sleep(ctx, time.Duration(len(open))*urgentPausePerFlow)
	}
}

// countFlows updates the numbers for Status, and returns the open flows, or deletes them if forget is set.
func (b *Balancer) countFlows(forget bool) (open flows, err error) {
	open, flowsErr := b.table.readFlows(b.table.sets.open)
	totals, totalsErr := b.table.readTotals()
	if err := errors.Join(flowsErr, totalsErr); err != nil {
		return nil, err
	}
	if forget && len(open) > 0 {
		open, err = nil, b.table.clearFlows()
	}
	counts := map[backendID]int64{}
	for _, id := range open {
		counts[id]++
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open, b.totals = counts, totals
	return open, err
}

// publish writes the displaced flows to the store if the store lacks one of them, or if the key is
// due to be renewed or deleted.
func (b *Balancer) publish(ctx context.Context, p *publication, open flows, buckets []backendID) error {
	displaced, omitted := open.displaced(buckets, b.cfg.ByClient)
	due := len(p.flows) > 0 && (len(displaced) == 0 || time.Since(p.written) >= republishInterval)
	if p.flows.contains(displaced) && !due {
		return nil
	}
	if p.key == "" {
		p.key = fmt.Sprintf("%s%d-%08x", b.keyPrefix(), time.Now().UnixMilli(), rand.Uint32())
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var err error
	if len(displaced) == 0 {
		err = b.cfg.Store.Delete(ctx, p.key)
	} else {
		err = b.cfg.Store.Set(ctx, p.key, displaced.encode(), openTimeout)
	}
	if err != nil {
		return err
	}
	if omitted > 0 && len(p.flows) < maxSharedFlows {
		b.cfg.Logger.Warn("too many connections were opened before the backends changed: some will be reset if the address moves", "connections", omitted)
	}
	p.flows, p.written = displaced, time.Now()
	return nil
}

// publishLocalFlows publishes the flows of this machine's backends when pingd stops. These backends are
// about to lose their buckets, but their connections can continue if pingd starts again soon.
func (b *Balancer) publishLocalFlows(ctx context.Context) error {
	if b.cfg.Store == nil || !b.isBackend {
		return nil
	}
	open, err := b.table.readFlows(b.table.sets.open)
	if err != nil {
		return err
	}
	isLocal := map[backendID]bool{}
	for _, t := range b.targets {
		isLocal[t.id] = t.local
	}
	maps.DeleteFunc(open, func(_ netip.AddrPort, id backendID) bool { return !isLocal[id] })
	return b.publish(ctx, &publication{}, open, nil /* no buckets: all flows count as displaced */)
}

// watchSharedFlows loads the displaced flows of all proxies into the table until ctx ends.
func (b *Balancer) watchSharedFlows(ctx context.Context) {
	for {
		_ = b.cfg.Store.Watch(ctx, b.keyPrefix(), func(values map[string]string) {
			shared := decodeFlows(values, b.cfg.Addr.Addr())
			if err := b.table.setShared(shared); err != nil && ctx.Err() == nil {
				b.cfg.Logger.Warn("could not load the open connections of other proxies", "err", err)
			}
			ids := map[backendID]bool{}
			for _, id := range shared {
				ids[id] = true
			}
			b.mu.Lock()
			defer b.mu.Unlock()
			b.sharedIDs = ids
		})
		if !backoff.Sleep(ctx, time.Second) {
			return
		}
	}
}
