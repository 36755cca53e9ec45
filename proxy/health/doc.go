// Package health implements the health checks of backends, and decides whether a backend may get
// traffic. It does no I/O and reads no clock; package upstream runs the checks.
//
// A Machine holds the state of one backend. Rise, Fall and Refusals are fields of Config.
//
//	state      event                                        next state
//	New        a check passes                               Up
//	New        Fall checks fail in a row, or Restore        Down
//	Up         Fall checks fail in a row                    Down
//	Up         Refusals connections fail in a row, Silent   Refusing
//	Refusing   Rise checks pass in a row                    Up
//	Refusing   Fall checks fail in a row                    Down
//	Down       Rise checks pass in a row                    Up
//
// A backend that has never passed a check needs only one to become Up, unless it was restored as
// Down. Unlike in HAProxy, a new backend gets no traffic before that. Votes combines the states
// that several proxies have found.
//
// A Probe is one check in progress: it knows what to send and how to interpret the response. The
// caller connects and calls Check.Begin, passes everything that it reads to Probe.Receive, sends
// whatever Probe.Next returns, and calls Probe.End if the connection ends first. Results are named
// as in HAProxy.
package health
