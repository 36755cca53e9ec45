package node

import (
	"context"
	"encoding/json"
	"net"
	"strconv"
	"strings"
	"sync/atomic"

	"pingd/monitor/clusterstatus"
	"pingd/proxy"
)

// backendOwners knows the owners of backends: the pingd processes that register them. For each
// owner it holds a port on which that process can be probed. The proxy probes it to distinguish a
// frozen machine from a slow application. The zero value is ready to use.
type backendOwners struct {
	listeners atomic.Pointer[map[string]hostPort] // by process name
}

type hostPort struct {
	host string
	port uint16
}

// update replaces the known processes with the announced processes other than self.
func (o *backendOwners) update(announcements map[string]string, self string) {
	listeners := make(map[string]hostPort, len(announcements))
	for _, value := range announcements {
		var a clusterstatus.Announcement
		if json.Unmarshal([]byte(value), &a) != nil || a.Name == self {
			continue
		}
		// Each of these listeners accepts connections however busy the application is.
		for _, addr := range []string{a.Admin, a.Addrs["counter"], a.Addrs["redis"]} {
			host, text, _ := net.SplitHostPort(addr)
			if port, err := strconv.ParseUint(text, 10, 16); err == nil {
				listeners[a.Name] = hostPort{host: host, port: uint16(port)}
				break
			}
		}
	}
	o.listeners.Store(&listeners)
}

// port returns the probe port of the process that registered b, or 0 if it is unknown. The process
// is found by the backend's name: a counter is named after its process, and a program instance is
// named PROCESS-PORT.
func (o *backendOwners) port(b *proxy.Backend) uint16 {
	listeners := o.listeners.Load()
	if listeners == nil || b.Local {
		return 0
	}
	host, port, _ := net.SplitHostPort(b.Addr)
	owner, ok := (*listeners)[strings.TrimSuffix(b.Name, "-"+port)]
	if !ok {
		owner = (*listeners)[b.Name]
	}
	if owner.host != host { // the port would belong to an unrelated program
		return 0
	}
	return owner.port
}

// host returns the host that another process advertises, or "".
func (o *backendOwners) host(process string) string {
	if listeners := o.listeners.Load(); listeners != nil {
		return (*listeners)[process].host
	}
	return ""
}

// followOwners watches the announcements of all processes until ctx ends.
func (p *process) followOwners(ctx context.Context) error {
	// If the store refuses the watch, no owner is known, and the proxy judges backends by their own
	// packets alone.
	_ = p.store.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) { p.owners.update(values, p.opts.Name) })
	<-ctx.Done()
	return nil
}
