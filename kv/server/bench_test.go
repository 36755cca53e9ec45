package server

import (
	"io"
	"strings"
	"testing"
)

// benchPipeline sends pipelines of depth commands over one connection. The store is an engine
// without a log, so the result is the cost of the server.
func benchPipeline(b *testing.B, command, reply string, depth int) {
	p := start(b, nil).dial()
	p.talk("SET key value", "+OK\r\n")
	pipeline(b, p, command, reply, depth)
}

func pipeline(b *testing.B, p *testClient, command, reply string, depth int) {
	send := []byte(strings.Repeat(command, depth))
	got := make([]byte, len(reply)*depth)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := p.nc.Write(send); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(p.nc, got); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*depth)/b.Elapsed().Seconds(), "commands/s")
}

// BenchmarkGetAsUser100 is BenchmarkGet100 for a user with patterns.
func BenchmarkGetAsUser100(b *testing.B) {
	r := start(b, nil)
	p := r.dial()
	p.talk("ACL SETUSER al on nopass ~x* ~k* +@read", "+OK\r\n")
	p.talk("SET key value", "+OK\r\n")
	p.talk("AUTH al x", "+OK\r\n")
	pipeline(b, p, benchGet, "$5\r\nvalue\r\n", 100)
}

const (
	benchSet = "*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$5\r\nvalue\r\n"
	benchGet = "*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n"
)

func BenchmarkGet(b *testing.B)     { benchPipeline(b, benchGet, "$5\r\nvalue\r\n", 1) }
func BenchmarkGet100(b *testing.B)  { benchPipeline(b, benchGet, "$5\r\nvalue\r\n", 100) }
func BenchmarkSet100(b *testing.B)  { benchPipeline(b, benchSet, "+OK\r\n", 100) }
func BenchmarkPing100(b *testing.B) { benchPipeline(b, "*1\r\n$4\r\nPING\r\n", "+PONG\r\n", 100) }
func BenchmarkMulti100(b *testing.B) {
	benchPipeline(b, "*1\r\n$5\r\nMULTI\r\n"+benchSet+"*1\r\n$4\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", 100)
}
