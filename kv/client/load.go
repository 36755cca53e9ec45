package client

import (
	"context"
	"fmt"
	"time"
)

// loadTTL is how long the store keeps the outcome of a Load: longer than a caller
// repeats it.
const loadTTL = 10 * time.Minute

// Loaded counts the keys of one Load by their outcome.
type Loaded struct {
	Set     int64 // keys that have the values of the payload
	Expired int64 // left out because they had expired
	Orphans int64 // parts of large values whose key did not exist any more
}

// Load sets many keys at once from a payload of package kv/engine/loadfmt (PINGD.LOAD),
// exactly once, however often it is sent under the same token. Errors as Once.
func (c *Client) Load(ctx context.Context, token string, payload []byte) (Loaded, error) {
	reply, err := c.Once(ctx, loadTTL, token, "PINGD.LOAD", payload)
	if err != nil {
		return Loaded{}, err
	}
	n, err := integers("PINGD.LOAD", reply, 3)
	if err != nil {
		return Loaded{}, err
	}
	return Loaded{n[0], n[1], n[2]}, nil
}

// Sizes returns the number of keys in each database (PINGD.SIZES). Errors as Do.
func (c *Client) Sizes(ctx context.Context) ([]int64, error) {
	reply, err := c.run(ctx, true, []any{"PINGD.SIZES"})
	if err != nil {
		return nil, err
	}
	return integers("PINGD.SIZES", reply, 0)
}

// integers converts a reply that has to be an array of at least atLeast integers.
func integers(command string, reply any, atLeast int) ([]int64, error) {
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
