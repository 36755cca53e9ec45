package node

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/kv/client"
	"pingd/monitor/clusterstatus"
)

// registryLease is after how long a server whose process was killed leaves the registry.
const registryLease = 10 * time.Second

// registration holds the key that registers a server with the proxies.
type registration struct {
	store *client.Client
	client.Registration
}

func (r registration) Register(ctx context.Context) error {
	return r.store.Register(ctx, r.Registration, registryLease)
}

// registration returns that of a server of this process.
func (p *process) registration(name, addr, options string) registration {
	if p.o.HasOnlyAppRights() {
		p.proxies.set(true) // it may neither read which proxies there are, nor write options
	}
	return registration{p.store, client.Registration{Key: p.o.Prefix + name, Addr: addr, Options: options, Whole: p.proxies.needWhole}}
}

// proxyVersions knows whether a proxy needs the options of servers in their own keys. One that
// does is served so from its announcement on.
type proxyVersions struct {
	mu      sync.Mutex
	whole   bool
	known   bool
	changed chan struct{} // closed at the next change
}

func newProxyVersions() *proxyVersions { return &proxyVersions{changed: make(chan struct{})} }

// needWhole is for client.Registration.
func (v *proxyVersions) needWhole() (whole, known bool, changed <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.whole, v.known, v.changed
}

func (v *proxyVersions) set(whole bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.known && v.whole == whole {
		return
	}
	v.whole, v.known = whole, true
	close(v.changed)
	v.changed = make(chan struct{})
}

// followProxies watches the announcements of proxies until ctx ends.
func (p *process) followProxies(ctx context.Context) error {
	if !p.o.HasOnlyAppRights() {
		_ = p.store.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) { p.proxies.set(anyNeedsWhole(values)) })
	}
	if ctx.Err() == nil {
		p.proxies.set(true) // if the store refused the watch, it tells so to the registration too
		<-ctx.Done()
	}
	return nil
}

// anyNeedsWhole reports whether a proxy of an earlier version is among those announced.
func anyNeedsWhole(announced map[string]string) bool {
	for _, value := range announced {
		var a clusterstatus.Announcement
		_ = json.Unmarshal([]byte(value), &a) // the monitor reports an invalid one
		if slices.Contains(a.Roles, config.Proxy) && !a.ServerOptions {
			return true
		}
	}
	return false
}
