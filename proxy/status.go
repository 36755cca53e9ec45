package proxy

import (
	"slices"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/router"
	"pingd/proxy/tlscert"
	"pingd/proxy/upstream"
)

// Latency is a histogram of durations.
type Latency = upstream.HistogramCounts

// Status is the state of the proxy as shown on /status.
type Status struct {
	Addr            string           `json:"addr"` // of all listeners without TLS, separated by commas
	Connections     int64            `json:"connections"`
	MaxConnections  int64            `json:"max_connections"`  // the limit; further connections wait to be accepted
	PeakConnections int64            `json:"peak_connections"` // highest number open at once
	Accepted        int64            `json:"accepted"`
	Queue           int              `json:"queue"`
	Refused         map[string]int64 `json:"refused"`       // responses that the proxy generated, by status class
	Latency         Latency          `json:"latency"`       // of complete requests
	TLS             *TLSStatus       `json:"tls,omitempty"` // nil without a TLS listener
	Services        []ServiceStatus  `json:"services"`
	Backends        []BackendStatus  `json:"backends"`
	Packed          []byte           `json:"packed,omitempty"` // replaces Backends in the result of Brief
}

// TLSStatus is the state of the listeners with TLS.
type TLSStatus struct {
	Addr         string         `json:"addr"` // separated by commas
	Handshakes   int64          `json:"handshakes"`
	Resumed      int64          `json:"resumed"` // handshakes that resumed a session
	Failed       int64          `json:"failed"`
	Certificates []tlscert.Info `json:"certificates"`
}

// ServiceStatus is the state of a service.
type ServiceStatus struct {
	Name    string   `json:"name"`
	Routes  []string `json:"routes"` // empty for the default service
	Balance string   `json:"balance"`
	Cookie  string   `json:"cookie,omitempty"`
	Servers int      `json:"servers"`
	Up      int      `json:"up"`
	Queue   int      `json:"queue"`
}

// BackendStatus is a row of the backends table.
type BackendStatus struct {
	Service      string           `json:"service"`
	Name         string           `json:"name"`
	Addr         string           `json:"addr"`
	State        string           `json:"state"` // UP, DOWN, NEW, REFUSING, DRAIN, LEAVING
	Check        string           `json:"check"` // last health check result in HAProxy's notation: L4OK, L7STS 500
	Weight       int              `json:"weight"`
	Current      int64            `json:"current"` // requests in flight
	Max          int64            `json:"max"`     // highest value of Current
	Limit        int              `json:"limit"`   // the backend's maxconn; 0 means no limit
	Idle         int              `json:"idle"`    // idle connections
	Requests     int64            `json:"requests"`
	Responses    map[string]int64 `json:"responses"`
	Errors       map[string]int64 `json:"errors"`
	Retries      int64            `json:"retries"`
	Redispatches int64            `json:"redispatches"`
	BytesIn      int64            `json:"bytes_in"`
	BytesOut     int64            `json:"bytes_out"`
	ChecksFailed int64            `json:"checks_failed"`
	LastChange   time.Time        `json:"last_change"`
	Downtime     float64          `json:"downtime_seconds"`
	// Latency measures the time from obtaining a connection to receiving the response headers. It
	// includes the time that the backend takes to read the request body. Requests without a
	// response are not counted.
	Latency Latency `json:"latency"`
}

// statusClasses names the classes of HTTP status codes, indexed by their first digit.
var statusClasses = [6]string{"", "1xx", "2xx", "3xx", "4xx", "5xx"}

// Status returns the current state. The result has the type Status.
func (p *Proxy) Status() any {
	stats := p.gate.Stats()
	s := Status{
		Addr: p.joinAddrs(false /* secure */), Connections: stats.Connections, MaxConnections: stats.Limit, PeakConnections: stats.Peak,
		Accepted: stats.Accepted, Latency: p.durations.Counts(), Refused: map[string]int64{}, Backends: []BackendStatus{},
	}
	// stats.Own counts the responses that the proxy generated itself, by the first digit of the
	// status.
	for i, n := range stats.Own {
		if i > 0 {
			s.Refused[statusClasses[i]] = n
		}
	}
	if p.tls != nil {
		n := p.perConn.TLSStats()
		s.TLS = &TLSStatus{Addr: p.joinAddrs(true /* secure */), Handshakes: n.Handshakes, Resumed: n.Resumed, Failed: n.Failed, Certificates: p.tls.certs.List()}
	}
	for _, service := range p.services {
		s.addService(p, service)
	}
	return s
}

// addService adds the rows for a service and its backends.
func (s *Status) addService(p *Proxy, service *router.Service) {
	row := ServiceStatus{
		Name: service.Name, Routes: []string{}, Balance: service.Balance.String(), Cookie: service.Cookie, Queue: service.Set.Waiting(),
	}
	for _, r := range p.cfg.Routes {
		if r.Service.Name == service.Name {
			row.Routes = append(row.Routes, r.Pattern.String())
		}
	}
	for _, t := range p.tcpPorts {
		if t.name == service.Name || slices.Contains(t.otherServices, service.Name) {
			row.Routes = append(row.Routes, "tcp "+t.addr)
		}
	}
	for _, d := range p.directPorts {
		if d.service == service.Name {
			row.Routes = append(row.Routes, "tcp "+d.addr.String()+" return=direct")
		}
		// Unless another algorithm is configured, direct server return hashes the client's address
		// and port.
		if d.service == service.Name && d.exclusive && service.Balance == (Balance{}) {
			row.Balance = "hash:connection"
		}
	}
	for _, backend := range service.Set.Servers() {
		b := backendStatus(service.Name, backend)
		p.addDirectStatus(&b)
		s.Backends = append(s.Backends, b)
		row.Servers++
		if b.State == "UP" {
			row.Up++
		}
	}
	// These backends have been removed from the service, but still have requests in flight.
	for _, backend := range service.Set.Leaving() {
		b := backendStatus(service.Name, backend)
		b.State = "LEAVING"
		s.Backends = append(s.Backends, b)
	}
	s.Queue += row.Queue
	s.Services = append(s.Services, row)
}

func backendStatus(service string, backend *upstream.Server) BackendStatus {
	cfg, view := backend.Backend(), backend.View()
	row := BackendStatus{
		Service: service, Name: backend.Name(), Addr: cfg.Addr, State: view.State.String(), Check: view.Check, Weight: view.Weight,
		Current: view.Active, Max: view.Peak, Limit: cfg.MaxConn, Idle: view.Idle, Requests: backend.Requests.Load(),
		Responses: map[string]int64{},
		Errors: map[string]int64{
			"connect": backend.ConnectErrors.Load(), "died": backend.Deaths.Load(), "timeout": backend.Timeouts.Load(),
			"invalid": backend.Invalid.Load(), "truncated": backend.Truncated.Load(),
		},
		Retries: backend.Retries.Load(), Redispatches: backend.Redispatches.Load(),
		BytesIn: backend.BytesIn.Load(), BytesOut: backend.BytesOut.Load(), ChecksFailed: backend.ChecksFailed.Load(),
		LastChange: view.Changed, Downtime: view.Downtime.Seconds(),
		Latency: backend.ResponseTime.Counts(),
	}
	if view.Draining && view.State == health.Up {
		row.State = "DRAIN"
	}
	for i := 1; i < len(statusClasses); i++ {
		row.Responses[statusClasses[i]] = backend.Responses[i].Load()
	}
	return row
}
