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

// backendOwners knows where the pingd process that has registered a backend can be probed. The proxy
// uses that to tell a frozen machine from a slow application. The zero value knows no process.
type backendOwners struct {
	listeners atomic.Pointer[map[string]hostPort] // by the name of the process
}

type hostPort struct {
	host string
	port uint16
}

// update replaces the known processes with those in announcements, except this one.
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
				listeners[a.Name] = hostPort{host, uint16(port)}
				break
			}
		}
	}
	o.listeners.Store(&listeners)
}

// port returns a port of the process that has registered b, or 0. A counter has the name of its
// process, and an instance of a program has that name followed by "-" and its port.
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
	// If the store refuses the watch, no owner is known, and only packets count.
	_ = p.store.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) { p.owners.update(values, p.o.Name) })
	<-ctx.Done()
	return nil
}
