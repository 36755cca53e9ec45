package proxy

import (
	"fmt"
	"io"
	"strings"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// Request describes a finished request for "pingd explain". Its times are in milliseconds since the
// first byte of the request. Steps that the request did not reach are omitted.
type Request struct {
	ID       string    `json:"id"`
	Proxy    string    `json:"proxy,omitempty"` // the proxy that recorded it
	Time     time.Time `json:"time"`
	Client   string    `json:"client"`
	Method   string    `json:"method"`
	Host     string    `json:"host"`
	Target   string    `json:"target"`
	Protocol string    `json:"protocol"`
	TLS      bool      `json:"tls"`
	Service  string    `json:"service"`

	Attempts []Attempt `json:"attempts"` // failed attempts, before the final backend (Server)
	Server   string    `json:"server,omitempty"`
	Addr     string    `json:"addr,omitempty"`
	Why      string    `json:"why,omitempty"`   // why Server was picked
	State    string    `json:"state,omitempty"` // state of Server when the request ended
	Reused   bool      `json:"reused"`          // the backend connection had carried earlier requests

	Picked    *float64 `json:"picked_ms,omitempty"`    // the backend was chosen
	Connected *float64 `json:"connected_ms,omitempty"` // a connection to it was available
	Answered  *float64 `json:"answered_ms,omitempty"`  // its response began
	Done      *float64 `json:"done_ms,omitempty"`      // the request ended

	Status  int    `json:"status"`
	End     string `json:"end"` // how the request ended: "ok", or the reason for the failure
	Retries int    `json:"retries"`
	In      int64  `json:"bytes_in"`
	Out     int64  `json:"bytes_out"`
}

// Attempt is a failed attempt to send a request to a backend.
type Attempt struct {
	Server string  `json:"server"`
	What   string  `json:"what"`
	At     float64 `json:"at_ms"`
}

// toRequest converts an entry of the request history, which is stored in a compact form, to a
// Request.
func (s *storedRequest) toRequest() Request {
	r := &s.rec
	since := func(at rawconn.Instant) *float64 {
		if at == 0 {
			return nil
		}
		ms := float64(at.Sub(r.Start)) / float64(time.Millisecond)
		return &ms
	}
	req := Request{
		ID: s.text(textID), Time: r.Start.Time().UTC(),
		Client: s.text(textClient), Method: s.text(textMethod), Host: s.text(textHost), Target: s.text(textTarget),
		Protocol: "HTTP/1", TLS: r.Secure, Service: r.Service, Server: serverName(r.Server), Reused: r.Reused,
		Picked: since(r.Picked), Connected: since(r.Connected), Answered: since(r.Responded), Done: since(r.Done),
		Status: r.Status, End: r.End, Retries: r.Retries, In: r.In, Out: r.Out,
	}
	switch {
	case r.HTTP3:
		req.Protocol = "HTTP/3"
	case r.HTTP2:
		req.Protocol = "HTTP/2"
	}
	if r.Server != nil {
		req.Addr, req.State, req.Why = r.Server.Backend().Addr, s.state.String(), r.Why.String()
	}
	for _, a := range r.Failed[:min(r.FailedCount, len(r.Failed))] {
		req.Attempts = append(req.Attempts, Attempt{Server: serverName(a.Server), What: failureText(a.Failure), At: *since(a.At)})
	}
	return req
}

func failureText(f exchange.Failure) string {
	switch f {
	case exchange.FailedConnect:
		return "no connection could be made"
	case exchange.FailedDied, exchange.FailedReset:
		return "the connection ended before a response"
	case exchange.FailedCut:
		return "the connection ended in the middle of the response"
	case exchange.FailedTimeout:
		return "no response in time"
	}
	return "the response was invalid"
}

// Took returns the time in milliseconds up to the last step that the request reached.
func (r *Request) Took() float64 {
	for _, at := range [...]*float64{r.Done, r.Answered, r.Connected, r.Picked} {
		if at != nil {
			return *at
		}
	}
	return 0
}

// Trouble says in a few words what went wrong with the request.
func (r *Request) Trouble() string {
	switch {
	case len(r.Attempts) > 0:
		last := r.Attempts[len(r.Attempts)-1]
		return orDash(last.Server) + ": " + last.What
	case r.Status >= 500 && r.Server != "":
		return fmt.Sprintf("%s answered %d", r.Server, r.Status)
	case r.Status >= 500 || r.End != "ok":
		return r.End
	}
	return "slow"
}

// Write writes the timeline of r as text.
func (r *Request) Write(w io.Writer) {
	protocol := r.Protocol
	if r.TLS {
		protocol += " over TLS"
	}
	fmt.Fprintf(w, "request %s\n  %s %s%s from %s by %s, at %s", r.ID, r.Method, r.Host, r.Target, r.Client, protocol, r.Time.Format("2006-01-02 15:04:05.000 MST"))
	if r.Proxy != "" {
		fmt.Fprintf(w, ", proxy %s", r.Proxy)
	}
	fmt.Fprintf(w, "\n  service %s\n", orDash(r.Service))
	line := func(at *float64, format string, a ...any) {
		if at != nil {
			fmt.Fprintf(w, "  %9.3f ms  %s\n", *at, fmt.Sprintf(format, a...))
		}
	}
	zero := 0.0
	line(&zero, "first byte received")
	for _, a := range r.Attempts {
		line(&a.At, "%s: %s", orDash(a.Server), a.What)
	}
	line(r.Picked, "%s (%s) was picked: %s", r.Server, r.Addr, r.Why)
	connection := "a new connection"
	if r.Reused {
		connection = "a reused connection"
	}
	line(r.Connected, "sent on %s", connection)
	line(r.Answered, "response began")
	line(r.Done, "ended: %s, status %d, %d bytes in, %d bytes out, %d retries", r.End, r.Status, r.In, r.Out, r.Retries)
	if r.State != "" {
		fmt.Fprintf(w, "  the backend was %s at that time\n", strings.ToUpper(r.State))
	}
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
