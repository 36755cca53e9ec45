package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pingd/proxy/upstream"
)

// overrideTTL is the lifetime of an override in the store. Every proxy that still has the backend
// renews it daily.
const overrideTTL = 30 * 24 * time.Hour

// errInvalidOverride is returned for an override that cannot be parsed or is out of range.
var errInvalidOverride = errors.New("invalid backend override")

// overrideJSON is the stored form of an upstream.Override, an operator's setting that drains a
// backend or changes its weight. Weight is nil if the configured weight applies.
type overrideJSON struct {
	Drain  bool `json:"drain,omitempty"`
	Weight *int `json:"weight,omitempty"`
}

// encodeOverride returns o in the form that parseOverride accepts.
func encodeOverride(o upstream.Override) string {
	d := overrideJSON{Drain: o.Drain}
	if o.Weighted {
		d.Weight = &o.Weight
	}
	text, _ := json.Marshal(d) // cannot fail for this type
	return string(text)
}

func parseOverride(text string) (o upstream.Override, err error) {
	var d overrideJSON
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return o, fmt.Errorf("%w: %w", errInvalidOverride, err)
	}
	o.Drain = d.Drain
	if d.Weight != nil {
		if *d.Weight < 0 || *d.Weight > 256 {
			return o, fmt.Errorf("%w: weight %d is not between 0 and 256", errInvalidOverride, *d.Weight)
		}
		o.Weight, o.Weighted = *d.Weight, true
	}
	return o, nil
}

// parseOverrides returns the valid overrides by service and backend, and an error for each invalid
// key. The keys of values have the form "<service>/<backend>".
func parseOverrides(values map[string]string) (overrides map[string]map[string]upstream.Override, errs map[string]error) {
	overrides, errs = map[string]map[string]upstream.Override{}, map[string]error{}
	for rest, text := range values {
		service, server, ok := splitServerKey(rest)
		o, err := parseOverride(text)
		if !ok || err != nil {
			errs[serversPrefix+rest] = errors.Join(err, errInvalidOverride)
			continue
		}
		if overrides[service] == nil {
			overrides[service] = map[string]upstream.Override{}
		}
		overrides[service][server] = o
	}
	return overrides, errs
}

// UpdateOverride reads the override of a backend, applies change to it, and stores the result for
// all proxies. If change returns an error, nothing is stored. The update is not atomic: of two
// concurrent updates, the later write wins.
func UpdateOverride(ctx context.Context, store Store, service, server string, change func(upstream.Override) (upstream.Override, error)) error {
	key := serverKey(service, server)
	var current upstream.Override
	// Store has no Get, so read the key with a watch that ends after its first result.
	watchCtx, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	err := store.Watch(watchCtx, key, func(values map[string]string) {
		current, _ = parseOverride(values[key]) // an invalid override is replaced
		stopWatch()
	})
	stoppedByCallback := watchCtx.Err() != nil && ctx.Err() == nil
	if err != nil && !stoppedByCallback {
		return fmt.Errorf("read the override of backend %s: %w", server, err)
	}
	if current, err = change(current); err != nil {
		return err
	}
	return storeOverride(ctx, store, service, server, current)
}

// storeOverride writes an override, or deletes the key if o is the zero value.
func storeOverride(ctx context.Context, store Store, service, server string, o upstream.Override) error {
	key := serverKey(service, server)
	var err error
	if o == (upstream.Override{}) {
		err = store.Delete(ctx, key)
	} else {
		err = store.Set(ctx, key, encodeOverride(o), overrideTTL)
	}
	if err != nil {
		return fmt.Errorf("store the override of backend %s: %w", server, err)
	}
	return nil
}
