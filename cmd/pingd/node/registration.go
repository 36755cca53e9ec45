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

// registryLease is how long a backend stays registered after its process was killed.
const registryLease = 10 * time.Second

// registration registers one backend in the store, where the proxies find it.
type registration struct {
	store *client.Client
	client.Registration
}

// Register keeps the backend registered until ctx ends.
func (r registration) Register(ctx context.Context) error {
	return r.store.Register(ctx, r.Registration, registryLease)
}

// registration returns the registration for a backend of this process. options are the backend's
// settings for the proxies, such as "check=/healthz".
func (p *process) registration(name, addr, options string) registration {
	if p.opts.HasOnlyAppRights() {
		// An application may neither list the proxies nor write the separate key for options.
		p.proxyVersions.set(true /* inline */)
	}
	return registration{store: p.store, Registration: client.Registration{Key: p.opts.Prefix + name, Addr: addr, Options: options, InlineOptions: p.proxyVersions.needInlineOptions}}
}

// proxyVersions tracks whether the cluster has a proxy of an older version. Current proxies read a
// backend's options from a separate key. Older proxies need the options inline, in the value that
// holds the address, so backends register in that form while such a proxy is announced.
type proxyVersions struct {
	mu            sync.Mutex
	inlineOptions bool
	known         bool          // inlineOptions has been set
	changed       chan struct{} // closed at the next change
}

func newProxyVersions() *proxyVersions { return &proxyVersions{changed: make(chan struct{})} }

// needInlineOptions returns the current state and a channel that is closed when it changes.
// client.Registration calls it.
func (v *proxyVersions) needInlineOptions() (inline, known bool, changed <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.inlineOptions, v.known, v.changed
}

func (v *proxyVersions) set(inline bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.known && v.inlineOptions == inline {
		return
	}
	v.inlineOptions, v.known = inline, true
	close(v.changed)
	v.changed = make(chan struct{})
}

// followProxies watches the announcements of proxies until ctx ends.
func (p *process) followProxies(ctx context.Context) error {
	if !p.opts.HasOnlyAppRights() {
		_ = p.store.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) { p.proxyVersions.set(hasOldProxy(values)) })
	}
	if ctx.Err() == nil {
		p.proxyVersions.set(true /* inline */) // the watch was refused; do not leave the registration waiting
		<-ctx.Done()
	}
	return nil
}

// hasOldProxy reports whether any announced proxy is of a version that needs inline options. Such a
// proxy does not set ServerOptions in its announcement.
func hasOldProxy(announced map[string]string) bool {
	for _, value := range announced {
		var a clusterstatus.Announcement
		_ = json.Unmarshal([]byte(value), &a) // the monitor reports invalid announcements
		if slices.Contains(a.Roles, config.Proxy) && !a.ServerOptions {
			return true
		}
	}
	return false
}
