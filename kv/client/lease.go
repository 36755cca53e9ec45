package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// releaseTimeout limits the time for deleting the key at the end of a lease.
const releaseTimeout = 2 * time.Second

// Lease keeps key set to value, with a time to live, until ctx is done. It then deletes the key if
// it still has this value. Lease renews the key every ttl/3, and immediately if the key is deleted
// or expires. It keeps trying while no node responds. ttl must be at least 300 ms.
//
// Lease returns nil after ctx is done and the key has been deleted. If the deletion fails, it
// returns the error, and the key expires within ttl. If the store rejects the password at the
// start, it returns ErrAuth immediately.
func (c *Client) Lease(ctx context.Context, key, value string, ttl time.Duration) error {
	return c.lease(ctx, &lease{key: key, value: value, ttl: ttl})
}

func (c *Client) lease(ctx context.Context, l *lease) error {
	if l.ttl < 300*time.Millisecond {
		return fmt.Errorf("lease %s: ttl %v is below 300ms", l.key, l.ttl)
	}
	l.client, l.changes = c, newChangeSet()
	err := c.withSubscription(ctx, &subscription{client: c, topic: l.key, report: l.changes.add}, l.run)
	if ctx.Err() == nil {
		return err
	}
	if !l.written {
		return nil
	}
	return l.release(ctx)
}

// lease is the state of one call of Lease or Register.
//
// Register keeps a backend in the registry. A backend's options, such as its weight, normally live
// in a second key, the options key. If a proxy of an earlier release reads the registry, they must
// be inline instead: in the backend's own key, after the address.
type lease struct {
	client     *Client
	key, value string
	ttl        time.Duration
	changes    *changeSet    // keyspace events of the key
	backend    *Registration // set for a backend with options; its value depends on Registration.InlineOptions

	written      bool // the key has been written at least once
	optionsFresh bool // the options key was just written, so the next renewal can skip it
	failing      bool // the last renewal failed, and that has been logged
}

// run writes the key and keeps renewing it until ctx is done.
func (l *lease) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	changed := l.chooseValue()
	if l.backend != nil && l.value != l.backend.addrWithOptions() {
		// Write the options while the format of the value is still unknown, which saves a round
		// trip later.
		l.optionsFresh = l.setOptions(ctx) == nil
	}
	// Wait until it is known whether the options must be inline.
	for l.backend != nil && l.value == "" {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			changed = l.chooseValue()
		}
	}
	for {
		reason := "renewal"
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			changed = l.chooseValue()
		case <-timer.C:
		case <-l.changes.wake:
			_, _, gone := l.changes.take()
			if !gone || !l.written {
				continue // for example, the event of the lease's own SET
			}
			if l.exists(ctx) {
				continue
			}
			reason = "removed"
		}
		wait := l.ttl / 3
		if err := l.renew(ctx, reason); err != nil {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.Is(err, ErrAuth) && !l.written, errors.Is(err, ErrClosed):
				return err
			}
			l.logRenewalFailure(err)
			wait = min(wait, time.Second)
		}
		timer.Reset(wait)
	}
}

// chooseValue decides whether a backend's key holds only the address or also the options. It leaves
// the value unchanged while that is not known. The returned channel is closed when the decision
// must be made again.
func (l *lease) chooseValue() (changed <-chan struct{}) {
	if l.backend == nil {
		return nil
	}
	inline, known, changed := l.backend.InlineOptions()
	switch {
	case !known:
	case inline:
		l.value = l.backend.addrWithOptions()
	default:
		l.value = l.backend.Addr
	}
	return changed
}

// exists reports whether the key exists, with any value. The next renewal overwrites a foreign
// value.
func (l *lease) exists(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, l.client.cfg.TryTimeout)
	defer cancel()
	found, err := l.client.Do(ctx, "GET", l.key)
	return err == nil && found != nil
}

// renew writes the key. Writing it twice is harmless, so the command is retried after any failure
// until the next renewal is due. reason is for the log.
func (l *lease) renew(ctx context.Context, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, max(l.ttl/3, time.Second))
	defer cancel()
	if l.backend != nil && l.value == l.backend.Addr && !l.optionsFresh {
		if err := l.setOptions(ctx); err != nil {
			return err
		}
	}
	l.optionsFresh = false
	old, err := l.client.run(ctx, true /* idempotent */, []any{"SET", l.key, l.value, "PX", l.ttl.Milliseconds(), "GET"})
	if err != nil {
		return err
	}
	switch {
	case !l.written:
		l.client.log.Info("registration written", "key", l.key, "value", l.value)
	case l.failing:
		l.client.log.Info("registration renewal recovered", "key", l.key)
	case old == nil:
		l.client.log.Warn("registration was missing, wrote it again", "key", l.key, "noticed_by", reason)
	case !l.isOwnValue(old):
		l.client.log.Warn("registration had another value, overwrote it: do two processes use the same name?",
			"key", l.key, "found", old)
	}
	l.written, l.failing = true, false
	return nil
}

// isOwnValue reports whether value is one that this lease may have written.
func (l *lease) isOwnValue(value any) bool {
	if value == l.value {
		return true
	}
	return l.backend != nil && (value == l.backend.Addr || value == l.backend.addrWithOptions())
}

// setOptions writes a backend's options key. It is written before the address and lives twice as
// long, so that a proxy never sees the address without its options.
func (l *lease) setOptions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(l.ttl/3, time.Second))
	defer cancel()
	_, err := l.client.run(ctx, true /* idempotent */, []any{"SET", OptionsPrefix + l.key, l.backend.addrWithOptions(), "PX", 2 * l.ttl.Milliseconds()})
	return err
}

func (l *lease) logRenewalFailure(err error) {
	if !l.failing {
		l.failing = true
		l.client.log.Warn("could not renew registration, retrying", "key", l.key, "err", err)
	}
}

// release deletes the key unless another process has overwritten it. It runs after ctx is done, so
// it ignores the cancellation of ctx.
func (l *lease) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	found, err := l.client.Do(ctx, "GET", l.key)
	if err == nil && found != l.value {
		return nil
	}
	if err == nil {
		_, err = l.client.run(ctx, true /* idempotent */, []any{"DEL", l.key})
	}
	if err == nil && l.backend != nil && l.value == l.backend.Addr {
		_, err = l.client.run(ctx, true /* idempotent */, []any{"DEL", OptionsPrefix + l.key})
	}
	if err != nil {
		return fmt.Errorf("remove registration %s: %w", l.key, err)
	}
	l.client.log.Info("registration removed", "key", l.key)
	return nil
}
