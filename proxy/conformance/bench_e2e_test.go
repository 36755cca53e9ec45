//go:build e2e

package conformance

import (
	"bufio"
	"bytes"
	"net"
	"syscall"
	"testing"
	"time"
)

// BenchmarkGet sends GETs over one connection, and reports the CPU time of the entire process for
// each, including the client and the backend. Unlike elapsed time, this hardly depends on the load
// of the machine.
func BenchmarkGet(b *testing.B) {
	for _, k := range []engine{goroutines, loops} {
		b.Run(string(k), func(b *testing.B) { benchmarkGet(b, k) })
	}
}

func benchmarkGet(b *testing.B, eng engine) {
	// The backend responds to each read with hello, a short 200 response, without parsing or allocating.
	e := eng.start(b, nil, startBackend(b, func(c net.Conn, _ *bufio.Reader, _ int) {
		response, buf := []byte(hello), make([]byte, 4096)
		_, _ = c.Write(response)
		for {
			if _, err := c.Read(buf); err != nil {
				return
			}
			_, _ = c.Write(response)
		}
	}))
	e.awaitBackendsUp(1)
	p := e.dial()
	_ = p.SetDeadline(time.Time{})
	request, buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), make([]byte, 4096)
	before := cpuTime()
	for b.Loop() {
		_, _ = p.Write(request)
		if n, err := p.Read(buf); err != nil || !bytes.HasSuffix(buf[:n], []byte("hello")) {
			b.Fatalf("%q %v", buf[:n], err)
		}
	}
	b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
