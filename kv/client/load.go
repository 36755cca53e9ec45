package client

import (
	"context"
	"fmt"
	"time"
)

// loadTTL is how long the store keeps the result of a Load. It exceeds the time for which callers
// retry.
const loadTTL = 10 * time.Minute

// Loaded counts the keys of one Load by their outcome.
type Loaded struct {
	Set     int64 // keys that were set
	Expired int64 // left out because they had expired
	Orphans int64 // parts of large values whose key no longer existed
}

// Load sets many keys from a payload in the format of package kv/engine/loadfmt (PINGD.LOAD). The
// payload is applied only once, however often it is sent with the same token. Load returns the same
// errors as Once.
func (c *Client) Load(ctx context.Context, token string, payload []byte) (Loaded, error) {
	reply, err := c.Once(ctx, loadTTL, token, "PINGD.LOAD", payload)
	if err != nil {
		return Loaded{}, err
	}
	n, err := parseIntegers("PINGD.LOAD", reply, 3 /* at least */)
	if err != nil {
		return Loaded{}, err
	}
	return Loaded{Set: n[0], Expired: n[1], Orphans: n[2]}, nil
}

// Sizes returns the number of keys in each database (PINGD.SIZES). It returns the same errors as
// Do.
func (c *Client) Sizes(ctx context.Context) ([]int64, error) {
	reply, err := c.run(ctx, true /* idempotent */, []any{"PINGD.SIZES"})
	if err != nil {
		return nil, err
	}
	return parseIntegers("PINGD.SIZES", reply, 0 /* at least */)
}

// parseIntegers converts a reply that must be an array of atLeast or more integers.
func parseIntegers(command string, reply any, atLeast int) ([]int64, error) {
	list, ok := reply.([]any)
	if !ok || len(list) < atLeast {
		return nil, fmt.Errorf("%s: unexpected reply %T", command, reply)
	}
	out := make([]int64, len(list))
	for i, v := range list {
		if out[i], ok = asInt(v); !ok {
			return nil, fmt.Errorf("%s: unexpected element %T", command, v)
		}
	}
	return out, nil
}
