package client

import (
	"context"
	"strings"
	"time"
)

// The registry is the set of keys through which proxies find their backends. Each backend keeps a
// key with its address alive, and each proxy watches all keys with a prefix.

// OptionsPrefix is prepended to a backend's key to form the key that holds its options, in the form
// "host:port option ...". The options apply only while the backend's own key holds exactly that
// address. Keeping them separate lets other programs that read the registry, in the way that confd
// reads etcd, find plain addresses.
const OptionsPrefix = "/pingd/options"

// Registration describes a backend's entry in the registry.
type Registration struct {
	Key, Addr string
	Options   string // such as "weight=3 check=/healthz"; may be empty

	// InlineOptions reports whether the backend's own key must hold the options after the address.
	// That is necessary while the cluster has a proxy of an earlier release, which does not read
	// the options key.
	//
	// known is false until the caller has found that out, and Register does not write the key
	// before then. The caller closes changed when the result changes, and Register then calls
	// InlineOptions again.
	InlineOptions func() (inline, known bool, changed <-chan struct{})
}

// addrWithOptions returns the address followed by the options.
func (r *Registration) addrWithOptions() string { return r.Addr + " " + r.Options }

// Register keeps a backend and its options in the registry, in the same way as Lease.
func (c *Client) Register(ctx context.Context, r Registration, ttl time.Duration) error {
	if r.Options == "" {
		return c.Lease(ctx, r.Key, r.Addr, ttl)
	}
	return c.lease(ctx, &lease{key: r.Key, ttl: ttl, backend: &r})
}

// WatchServers is like Watch for the backends under a prefix. Each value that fn receives includes
// the options from the backend's options key.
func (c *Client) WatchServers(ctx context.Context, prefix string, fn func(map[string]string)) error {
	w := watch{client: c, prefix: prefix, fn: fn, changes: newChangeSet(), withOptions: true}
	// The watch needs two subscriptions to keyspace events: one for the backends' own keys and one
	// for their options keys. A change of an options key is reported as a change of the backend's
	// key. Both subscriptions run in the background for as long as w.run does.
	options := &subscription{client: c, pattern: true, topic: OptionsPrefix + prefix, report: func(e event) {
		e.key = strings.TrimPrefix(e.key, OptionsPrefix)
		w.changes.add(e)
	}}
	return c.withSubscription(ctx, &subscription{client: c, pattern: true, topic: prefix, report: w.changes.add}, func(ctx context.Context) error {
		return c.withSubscription(ctx, options, w.run)
	})
}

// withOptions returns the value of the options key if it belongs to the address in value, and
// otherwise value itself.
func withOptions(value, options string) string {
	if addr, _, _ := strings.Cut(options, " "); addr != "" && addr == strings.TrimSpace(value) {
		return options
	}
	return value
}
