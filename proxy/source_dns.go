package proxy

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/proxy/health"
)

const (
	// lookupEvery is how often names are resolved again, because the containers behind a name come
	// and go.
	lookupEvery = 5 * time.Second
	// lookupTimeout limits how long a slow resolver can delay a new list of backends.
	lookupTimeout        = time.Second
	maxConcurrentLookups = 16
)

// resolvingSource wraps a Source and turns a backend whose host name has several addresses into one
// backend per address. A backend stays unchanged if its name has one address or has not been
// resolved yet.
type resolvingSource struct {
	Source
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	every  time.Duration // interval between lookups of the same name
}

// Watch implements Source.
func (s resolvingSource) Watch(ctx context.Context, fn func([]Backend)) error {
	ctx, cancel := context.WithCancel(ctx)
	lists, ended := make(chan []Backend), make(chan error, 1)
	go func() {
		ended <- s.Source.Watch(ctx, func(list []Backend) {
			select {
			case lists <- list:
			case <-ctx.Done():
			}
		})
		cancel()
	}()
	tick := time.NewTicker(s.every)
	defer tick.Stop()
	known := map[string][]netip.Addr{} // addresses by host name
	var list []Backend                 // the latest list from the wrapped source
	var last []Backend                 // the previous result of expanding it
	for {
		refresh := false
		select {
		case <-ctx.Done():
			cancel()
			return <-ended
		case list = <-lists:
		case <-tick.C:
			refresh = true
		}
		s.resolve(ctx, list, known, refresh)
		expanded := expandBackends(list, known)
		unchanged := refresh && slices.Equal(expanded, last)
		if ctx.Err() == nil && !unchanged {
			fn(expanded)
		}
		last = expanded
	}
}

// resolve looks up the host names in list and updates known. It skips the names that are already
// known unless refresh is true. A name that fails to resolve keeps its previous addresses.
func (s resolvingSource) resolve(ctx context.Context, list []Backend, known map[string][]netip.Addr, refresh bool) {
	hosts := map[string]bool{}
	for i := range list {
		if host := hostNameOf(list[i].Addr); host != "" {
			hosts[host] = true
		}
	}
	for host := range known {
		if !hosts[host] {
			delete(known, host)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentLookups)
	for host := range hosts {
		mu.Lock()
		_, isKnown := known[host]
		mu.Unlock()
		if isKnown && !refresh {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			addrs, err := s.lookup(ctx, host)
			if err == nil && len(addrs) > 0 {
				mu.Lock()
				known[host] = oneIPVersion(addrs)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

// hostNameOf returns the host name in addr, or "" if addr is an IP address or a Unix socket.
func hostNameOf(addr string) string {
	if strings.HasPrefix(addr, "unix:") {
		return ""
	}
	host, _, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// oneIPVersion returns either the IPv4 or the IPv6 addresses, whichever are more numerous, sorted
// and without duplicates. A dual-stack host must not count as two backends.
func oneIPVersion(addrs []netip.Addr) []netip.Addr {
	var v4, v6 []netip.Addr
	for _, a := range addrs {
		a = a.Unmap()
		if a.Is4() {
			v4 = append(v4, a)
		} else {
			v6 = append(v6, a)
		}
	}
	chosen := v4
	if len(v6) > len(v4) {
		chosen = v6
	}
	slices.SortFunc(chosen, netip.Addr.Compare)
	return slices.Compact(chosen)
}

// expandBackends replaces each backend whose name has several addresses with one backend per
// address. Health checks and TLS keep using the name.
func expandBackends(list []Backend, known map[string][]netip.Addr) []Backend {
	all := make([]Backend, 0, len(list))
	for _, b := range list {
		host := hostNameOf(b.Addr)
		addrs := known[host]
		if len(addrs) < 2 {
			all = append(all, b)
			continue
		}
		_, port, _ := net.SplitHostPort(b.Addr)
		if b.Check.Kind == health.CheckHTTP && b.Check.Host == "" {
			b.Check.Host = b.Addr
		}
		if b.TLS.On && b.TLS.Name == "" {
			b.TLS.Name = host
		}
		for _, a := range addrs {
			instance := b
			instance.Name, instance.Addr = b.Name+"@"+a.String(), net.JoinHostPort(a.String(), port)
			all = append(all, instance)
		}
	}
	return all
}
