package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
)

// This file implements the promises with which new nodes agree on one cluster. An initiator lists
// the founders in an Attempt and asks each of them for a durable promise. A node holds one promise
// at a time (Bootstrapper.promised), so two attempts that share a node cannot both succeed.

// startAttempt returns this node's attempt with the given founders. It continues the current
// attempt if that has the same founders, and starts a new one otherwise.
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
	b.lastAttempt++
	if err := b.cfg.Facts.SetFact("attempts", b.lastAttempt); err != nil {
		return nil, err
	}
	a := &Attempt{Initiator: b.self, Number: b.lastAttempt, Cluster: newClusterID(), Founders: founders, Level: level}
	return a, b.storePromise(a)
}

func (b *Bootstrapper) storePromise(a *Attempt) error {
	if err := b.cfg.Facts.SetFact("promise", a); err != nil {
		return err
	}
	b.promised = a
	return nil
}

// Promise handles an initiator's request to take part in attempt a. It returns true if this node
// has promised to do so.
func (b *Bootstrapper) Promise(ctx context.Context, a Attempt) (bool, error) {
	granted, promisedTo, err := b.grant(&a)
	if granted || err != nil || promisedTo == nil {
		return granted, err
	}
	// This node has promised another initiator, which may have given up its attempt since.
	ask, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if stands, err := b.requests.attemptStands(ask, promisedTo.Initiator, promisedTo.Number); err != nil || stands {
		return false, err
	}
	b.mu.Lock()
	if b.cluster.ID == "" && b.promised != nil && b.promised.sameAs(promisedTo) {
		err = b.storePromise(nil)
	}
	b.mu.Unlock()
	if err != nil {
		return false, err
	}
	granted, _, err = b.grant(&a)
	return granted, err
}

// grant makes the promise if this node is free to do so. Otherwise it returns the attempt that
// holds this node's promise.
func (b *Bootstrapper) grant(a *Attempt) (bool, *Attempt, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.ID != "" {
		return false, nil, errors.New("node already belongs to a cluster")
	}
	p := b.promised
	switch {
	case p == nil, p.sameAs(a): // not promised yet, or asked again
	case p.Initiator.Instance == a.Initiator.Instance: // an initiator's later attempt replaces its earlier one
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

// AttemptStands reports whether this node still pursues its attempt with that number. Once the node
// has a cluster, the answer is always yes, because the attempt may have formed that cluster.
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
