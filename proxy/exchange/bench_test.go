package exchange

import (
	"testing"
)

// BenchmarkGet measures the machine's work for one request, without I/O. The loop plays the engine:
// it answers each action at once, and writes succeed completely. The fakeEngine only provides the
// configuration and the backends.
func BenchmarkGet(b *testing.B) {
	w := newFakeEngine(b, func(c *Config) { c.NoRequestID = false })
	request := []byte("GET /x HTTP/1.1\r\nHost: 127.0.0.1:8080\r\n\r\n")
	response := []byte("HTTP/1.1 200 OK\r\nServer: nginx/1.22.1\r\nDate: Sat, 28 Nov 2026 18:52:17 GMT\r\nContent-Type: text/plain\r\nContent-Length: 5\r\nConnection: keep-alive\r\n\r\nxxxxx")
	buf := make([]byte, 4096)
	backend := w.backends[0]
	m := w.machine
	ip := []byte("192.0.2.1")
	b.ReportAllocs()
	for b.Loop() {
		m.Begin(w.env, ip, false /* trusted */)
		m.ClientData(buf[:copy(buf, request)])
		for actions := m.TakeActions(); actions != 0; actions = m.TakeActions() {
			switch {
			case actions&Pick != 0:
				m.Picked(backend)
			case actions&Connect != 0:
				m.Connected(true /* reused */)
			case actions&SendBackend != 0:
				a, c := m.BackendOutput()
				m.BackendSent(len(a) + len(c))
			}
		}
		m.BackendData(buf[:copy(buf, response)])
		for actions := m.TakeActions(); actions != 0; actions = m.TakeActions() {
			if actions&SendClient != 0 {
				a, c := m.ClientOutput()
				m.ClientSent(len(a) + len(c))
			}
			if actions&Finish != 0 {
				m.Finished()
			}
		}
		if m.stage != stageIdle {
			b.Fatalf("in stage %d", m.stage)
		}
		m.Reset()
	}
}
