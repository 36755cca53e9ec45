package server

import (
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// These tests cover clients that send very large commands. srv.input.held counts the bytes of such
// commands that have arrived but have not run.

// Partly sent large commands must not fill the memory, and every client that keeps sending must
// succeed.
func TestPartialCommandsAreBounded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const size, limit = 6 << 20, 8 << 20
		var log lockedBuffer
		srv := startServer(t, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		srv.replies.stallTimeout = time.Second
		// The input is at its peak when a command is complete. One client may exceed the limit with
		// its command, and each of the four clients may add its uncharged input and one read.
		const bound = limit + size + 4*(maxUnchargedInput+inputChunk)
		checkBound := func() {
			if held := srv.input.held.Load(); held > bound {
				t.Errorf("%d bytes of commands, the limit is %d", held, limit)
			}
		}
		srv.recordWrites(func([]engine.Command) error { checkBound(); return nil })
		client := srv.dial()
		client.exchange(fmt.Sprintf("CONFIG SET maxmemory-clients %d", limit), "+OK\r\n")
		value := strings.Repeat("x", size)
		// Two clients send all but the last byte of a value, which uses up the limit.
		for i := range 2 {
			silent := srv.dial()
			go silent.nc.Write([]byte(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$2\r\ns%d\r\n$%d\r\n%s", i, size, value[1:]))) // ends with the connection
		}
		testkit.Eventually(t, "silent clients", func() bool { return srv.input.held.Load() >= limit })
		// Two other clients send complete commands.
		done := make(chan string, 2)
		for i := range 2 {
			c := srv.dial()
			go func() {
				fmt.Fprintf(c.nc, "*3\r\n$3\r\nSET\r\n$2\r\nk%d\r\n$%d\r\n%s\r\n", i, size, value)
				line, _ := c.reader.ReadString('\n')
				done <- line
			}()
		}
		testkit.Eventually(t, "both replies", func() bool {
			client.exchange("PING", "+PONG\r\n")
			checkBound()
			return len(done) == 2
		})
		for range 2 {
			if line := <-done; line != "+OK\r\n" {
				t.Errorf("got %q", line)
			}
		}
		if !strings.Contains(log.String(), " MB of a command and then nothing for 1s") {
			t.Error(log.String())
		}
		srv.stop()
		if n := srv.input.held.Load(); n != 0 {
			t.Errorf("%d bytes are still charged after the stop", n)
		}
	})
}

// A write that is too large for the log is refused as soon as its length is known. The client may
// still send the bytes, and can then continue to use the connection.
func TestLargeWriteIsRefusedAtItsLength(t *testing.T) {
	if testing.Short() {
		t.Skip("sends tens of megabytes")
	}
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		const refused = "-ERR command is too large for one entry of the replicated log\r\n"
		client := srv.dial()
		client.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$30000000\r\n")
		client.want(refused)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		part := make([]byte, 1_000_000)
		for range 30 {
			if _, err := client.nc.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		client.send("\r\nPING\r\n")
		client.want("+PONG\r\n")
		runtime.ReadMemStats(&after)
		allowed := uint64(5 << 20)
		if testkit.Simulated(t) {
			allowed += 30_000_000 // the simulated network copies what is written
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > allowed {
			t.Errorf("%d MB were allocated", used>>20)
		}
		if n := srv.input.held.Load(); n != 0 {
			t.Errorf("%d bytes are held", n)
		}
		// The limit applies to the sum of the arguments. It aborts a transaction, and does not
		// apply to commands that do not write.
		half := strings.Repeat("y", 9<<20)
		client.send("MULTI\r\n*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$9437184\r\n" + half + "\r\n$1\r\nb\r\n$9437184\r\n" + half + "\r\nEXEC\r\nEXISTS a b k\r\n")
		client.want("+OK\r\n" + refused + "-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
		client.exchange("*2\r\n$4\r\nECHO\r\n$18874368\r\n"+half+half+"\r\n", "$18874368\r\n"+half+half+"\r\n")
	})
}

// A client that sends a complete invalid command before it reads gets the error reply, not a
// connection reset.
func TestProtocolErrorArrives(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("*2\r\n$4\r\nECHO\r\n$600000000\r\n")
		if _, err := client.nc.Write(make([]byte, 10<<20)); err != nil {
			t.Errorf("write: %v", err)
		}
		client.want("-ERR Protocol error: invalid bulk length\r\n")
		client.wantClosed()
	})
}
