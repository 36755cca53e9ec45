package node

import (
	"context"
	"slices"
	"strings"

	"pingd/cmd/pingd/config"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
)

// customRegistries returns the key prefixes under which this process registers backends or looks
// for them, except for the prefixes that the store already knows as system keys, such as the
// default.
func customRegistries(o *config.Options) []string {
	prefixes := []string{o.Prefix}
	for _, route := range o.Routes() {
		prefixes = append(prefixes, route.Prefix)
	}
	for _, listener := range o.TCPListeners() {
		prefixes = append(prefixes, listener.Prefix)
	}
	slices.Sort(prefixes)
	return slices.DeleteFunc(slices.Compact(prefixes), func(prefix string) bool {
		return prefix == "" || keyspace.IsSystemKey([]byte(prefix))
	})
}

// declareRegistries tells the store about the custom prefixes of this process until ctx ends. A
// store that has reached its memory limit refuses ordinary writes, but keeps accepting
// registrations under declared prefixes. Otherwise the backends would vanish when their leases
// expire.
func (p *process) declareRegistries(ctx context.Context) error {
	if prefixes := customRegistries(&p.opts); len(prefixes) > 0 {
		err := p.store.Lease(ctx, engine.RegistriesPrefix+p.opts.Name, strings.Join(prefixes, "\n"), announcementLease)
		if ctx.Err() == nil {
			p.log.Warn("could not declare the prefixes of registrations, so a full store will refuse them", "err", err)
		}
	}
	<-ctx.Done()
	return nil
}
