package server

import (
	"io"
	"strings"
	"testing"
)

// benchPipeline sends pipelines of depth commands over one connection. The store is an engine
// without a log, so the result is the cost of the server.
func benchPipeline(b *testing.B, command, reply string, depth int) {
	client := startServer(b, nil).dial()
	client.exchange("SET key value", "+OK\r\n")
	runPipelines(b, client, command, reply, depth)
}

// runPipelines sends command depth times in one write, and reads as many bytes as depth replies
// have.
func runPipelines(b *testing.B, client *testClient, command, reply string, depth int) {
	send := []byte(strings.Repeat(command, depth))
	got := make([]byte, len(reply)*depth)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := client.nc.Write(send); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(client.nc, got); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*depth)/b.Elapsed().Seconds(), "commands/s")
}

// BenchmarkGetAsUser100 is BenchmarkGet100 for a user with patterns.
func BenchmarkGetAsUser100(b *testing.B) {
	srv := startServer(b, nil)
	client := srv.dial()
	client.exchange("ACL SETUSER al on nopass ~x* ~k* +@read", "+OK\r\n")
	client.exchange("SET key value", "+OK\r\n")
	client.exchange("AUTH al x", "+OK\r\n")
	runPipelines(b, client, benchGet, "$5\r\nvalue\r\n", 100)
}

// SET key value and GET key, encoded as clients send them.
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
