package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
)

// startAttempt returns this node's attempt with these founders: its present one, or a
// new one.
func (b *Bootstrapper) startAttempt(founders []Founder, level uint8) (*Attempt, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.promised; p != nil {
		ours := p.Initiator.Instance == b.self.Instance
		if ours && slices.Equal(p.Founders, founders) {
			return p, nil
		}
		if !ours {
			return nil, fmt.Errorf("this node has promised to form a cluster with node %s", p.Initiator.Name)
		}
	}
	b.attempts++
	if err := b.cfg.Facts.SetFact("attempts", b.attempts); err != nil {
		return nil, err
	}
	a := &Attempt{Initiator: b.self, Number: b.attempts, Cluster: newClusterID(), Founders: founders, Level: level}
	return a, b.storePromise(a)
}

func (b *Bootstrapper) storePromise(a *Attempt) error {
	if err := b.cfg.Facts.SetFact("promise", a); err != nil {
		return err
	}
	b.promised = a
	return nil
}

// Promise answers an initiator's request: true when this node holds the promise.
func (b *Bootstrapper) Promise(ctx context.Context, a Attempt) (bool, error) {
	granted, holder, err := b.grant(&a)
	if granted || err != nil || holder == nil {
		return granted, err
	}
	// Another initiator has the promise. Its attempt may no longer stand.
	ask, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if stands, err := b.requests.attemptStands(ask, holder.Initiator, holder.Number); err != nil || stands {
		return false, err
	}
	b.mu.Lock()
	if b.cluster.ID == "" && b.promised != nil && b.promised.same(holder) {
		err = b.storePromise(nil)
	}
	b.mu.Unlock()
	if err != nil {
		return false, err
	}
	granted, _, err = b.grant(&a)
	return granted, err
}

// grant gives the promise if it is free, or returns the attempt that has it.
func (b *Bootstrapper) grant(a *Attempt) (bool, *Attempt, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.ID != "" {
		return false, nil, errors.New("node already belongs to a cluster")
	}
	p := b.promised
	switch {
	case p == nil, p.same(a):
	case p.Initiator.Instance == a.Initiator.Instance:
		if p.Number > a.Number {
			return false, nil, errors.New("attempt is out of date")
		}
	case p.Initiator.Instance == b.self.Instance && a.Initiator.Name < b.self.Name:
		// The initiator has a lower name: this node gives up its own attempt.
	default:
		return false, p, nil
	}
	return true, nil, b.storePromise(a)
}

// AttemptStands reports whether this node's attempt of that number still stands.
func (b *Bootstrapper) AttemptStands(_ context.Context, number uint64) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.ID != "" {
		return true, nil
	}
	p := b.promised
	return p != nil && p.Initiator.Instance == b.self.Instance && p.Number == number, nil
}

func newClusterID() string { return rand.Text() }
