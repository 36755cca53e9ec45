package server

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// These tests cover the life cycle of the server and its connections. startServer runs a server on
// a fake store without a log, and exchange sends commands and expects exactly the given reply. The
// hook srv.store.before runs at the start of each call of the store, and can delay it or make it
// fail.

var _ Store = (*replica.Replica)(nil)

func TestNewChecksConfig(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("no error")
	}
}

// Beyond maxclients, a client gets an error whether it stays silent or sends a data command. A
// local operator can still use CONFIG to raise the setting, up to MaxClientsLimit.
func TestMaxClients(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.MaxClients, c.MaxClientsLimit = 2, 100 })
		first := srv.dial()
		first.exchange("PING", "+PONG\r\n")
		srv.dial().exchange("PING", "+PONG\r\n")
		third := srv.dial()
		third.want("-ERR max number of clients reached\r\n")
		third.wantClosed()
		fourth := srv.dial()
		fourth.exchange("GET k", "-ERR max number of clients reached\r\n")
		fourth.wantClosed()
		operator := srv.dial()
		operator.exchange("CONFIG GET maxclients", "*2\r\n$10\r\nmaxclients\r\n$1\r\n2\r\n")
		operator.exchange("CONFIG SET timeout 0 MaxClients 101", "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - "+
			"The operating system is not able to handle the specified number of clients, try with 100\r\n")
		operator.exchange("CONFIG SET maxclients 4", "+OK\r\n")
		srv.dial().exchange("PING", "+PONG\r\n")
		if st := srv.Status().(Status); st.Clients != 4 || st.Rejected != 2 {
			t.Errorf("status %+v", st)
		}
	})
}

// A client is disconnected exactly when it has been idle for the setting timeout.
func TestIdleTimeout(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CONFIG SET timeout 1", "+OK\r\n")
		time.Sleep(900 * time.Millisecond)
		client.exchange("PING", "+PONG\r\n") // a command restarts the timeout
		srv.wantDisconnectAfter(time.Second)
		client.wantClosed()
	})
}

// The table maps malformed input to the reply, after which the server closes that connection only.
func TestProtocolErrorsCloseOnlyTheirConnection(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		healthy := srv.dial()
		for send, want := range map[string]string{
			"*1\r\n$9223372036854775807\r\n": "-ERR Protocol error: invalid bulk length\r\n",
			"*9223372036854775807\r\n":       "-ERR Protocol error: invalid multibulk length\r\n",
			"PING\r\n*1\r\n:1\r\n":           "+PONG\r\n-ERR Protocol error: expected '$', got ':'\r\n",
			"SET k \"v\r\n":                  "-ERR Protocol error: unbalanced quotes in request\r\n",
		} {
			client := srv.dial()
			client.send(send)
			client.want(want)
			client.wantClosed()
			healthy.exchange("PING", "+PONG\r\n")
		}
	})
}

// An HTTP request must not run commands from its body.
func TestHTTPRequestIsClosed(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.send("POST / HTTP/1.1\r\nHost: x\r\n\r\nSET k v\r\n")
		client.want("-ERR unknown command 'POST', with args beginning with: '/' 'HTTP/1.1' \r\n")
		client.wantClosed()
	})
}

// After garbage and the end of the input, the server closes the connection, and no incomplete
// command runs.
func TestInvalidInput(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		for _, garbage := range []string{
			"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n", // TLS hello
			strings.Repeat("\x00", 100_000),
			strings.Repeat("\xff\r\n", 1000),
			"GET / HTTP/1.1\r\n\r\n",
			"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1", // an incomplete command
			"*\r\n", "$\r\n", "\r\n\r\n",
		} {
			client := srv.dial()
			client.nc.Write([]byte(garbage))
			testkit.CloseWrite(client.nc)
			if _, err := io.Copy(io.Discard, client.nc); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection hangs after %.20q", garbage)
			}
		}
		srv.dial().exchange("GET k", "$-1\r\n")
		testkit.Eventually(t, "the connections to end", func() bool { return srv.clients.Count() == 1 })
	})
}

// A command that arrives in 50,000 writes of one byte does not use much more memory than its size.
func TestTinyWrites(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("*2\r\n$4\r\nECHO\r\n$50000\r\n")
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for range 50_000 {
			client.send("x")
			synctest.Wait() // the server reads each byte by itself
		}
		testkit.Eventually(t, "all bytes to arrive", func() bool { return srv.stats.bytesIn.Load() >= 50_000 })
		runtime.GC()
		runtime.ReadMemStats(&after)
		if grown := int64(after.HeapAlloc+after.StackInuse) - int64(before.HeapAlloc+before.StackInuse); grown > 1<<20 {
			t.Errorf("memory grew by %d bytes", grown)
		}
		client.send("\r\n")
		client.want("$50000\r\n")
	})
}

// A panic in a handler ends one connection, not the process.
func TestPanicEndsOneConnection(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.store.before = func(_ context.Context, cmds []engine.Command) error {
			if string(cmds[0].Args[0]) == "TTL" {
				panic("planted")
			}
			return nil
		}
		client := srv.dial()
		client.send("TTL k\r\n")
		client.wantClosed()
		srv.dial().exchange("SET k v", "+OK\r\n")
		if srv.stats.panics.Load() != 1 {
			t.Error("the panic was not counted")
		}
	})
}

// An error of the store is the reply to every command that needs the store. An error without a code
// gets the code ERR.
func TestStoreErrors(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		fail := replica.ErrNoLeader
		srv.store.before = func(context.Context, []engine.Command) error { return fail }
		client := srv.dial()
		client.send("SET k v\r\nPING\r\nGET k\r\n")
		line := "-" + fail.Error() + "\r\n"
		client.want(line + "+PONG\r\n" + line)
		client.exchange("WATCH k", line)
		client.exchange("MULTI\r\nSET k v\r\nEXEC", "+OK\r\n+QUEUED\r\n"+line)
		for err, want := range map[error]string{
			errors.New("lower case"):           "ERR lower case",
			errors.New("ERR as it is"):         "ERR as it is",
			errors.New("UNCERTAIN who knows"):  "UNCERTAIN who knows",
			errors.New("Capital is no code"):   "ERR Capital is no code",
			errors.New("CODE\nhint: and more"): "ERR CODE\nhint: and more",
		} {
			if got := resp.ErrorText(err); got != want {
				t.Errorf("%q becomes %q", err, got)
			}
		}
	})
}

// A node that loses leadership closes idle connections immediately, and busy connections after
// their replies. It still accepts new connections.
func TestLeadershipLoss(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		idle, busy, sub := srv.dial(), srv.dial(), srv.dial()
		idle.exchange("PING", "+PONG\r\n")
		sub.exchange("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
		entered, release := make(chan struct{}), make(chan struct{})
		srv.store.before = func(context.Context, []engine.Command) error {
			close(entered)
			<-release
			return nil
		}
		busy.send("SET k v\r\n")
		<-entered
		srv.store.stepDown()
		idle.wantClosed()
		sub.wantClosed()
		srv.store.before = nil
		close(release)
		busy.want("+OK\r\n")
		busy.wantClosed()
		client := srv.dial()
		client.exchange("GET k", "$1\r\nv\r\n")
		client.exchange("ROLE", "*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:7002\r\n$9\r\nconnected\r\n:0\r\n")
	})
}

// Run waits for running commands until DrainTimeout.
func TestDrain(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		for _, finishes := range []bool{true, false} {
			srv := startServer(t, func(c *Config) { c.DrainTimeout = 100 * time.Millisecond })
			if finishes {
				srv.cfg.DrainTimeout = time.Hour
			}
			entered, release := make(chan struct{}), make(chan struct{})
			srv.store.before = func(ctx context.Context, _ []engine.Command) error {
				close(entered)
				select {
				case <-release:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			busy, idle := srv.dial(), srv.dial()
			idle.exchange("PING", "+PONG\r\n")
			busy.send("SET k v\r\n")
			<-entered
			stopped, began := make(chan struct{}), time.Now()
			go func() { srv.stop(); close(stopped) }()
			idle.wantClosed()
			if finishes {
				close(release)
				busy.want("+OK\r\n")
			}
			io.Copy(io.Discard, busy.nc)
			<-stopped
			if finishes {
				wantElapsed(t, began, 0)
			} else {
				wantElapsed(t, began, srv.cfg.DrainTimeout)
			}
		}
	})
}

// pausingListener returns connections whose RemoteAddr waits until resume is closed, which pauses
// the server just after it has accepted a client.
type pausingListener struct {
	net.Listener
	resume chan struct{}
}

func (l pausingListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausingConn{Conn: nc, resume: l.resume}, nil
}

type pausingConn struct {
	net.Conn
	resume chan struct{}
}

// RemoteAddr returns a local address, so that the client qualifies for a reserved connection.
func (c pausingConn) RemoteAddr() net.Addr {
	<-c.resume
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 50000}
}

// Close takes a moment, so that a server that does not wait for it returns first.
func (c pausingConn) Close() error {
	time.Sleep(time.Millisecond)
	return c.Conn.Close()
}

// Run does not return before it has closed a client that was accepted at the moment of the stop.
func TestStopWhileAccepting(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		resume := make(chan struct{})
		srv := startServer(t, func(c *Config) { c.Listener = pausingListener{Listener: c.Listener, resume: resume} })
		client := srv.dial()
		synctest.Wait()
		stopped := make(chan struct{})
		go func() { srv.stop(); close(stopped) }()
		synctest.Wait()
		close(resume)
		<-stopped
		returned := time.Now()
		if _, err := io.Copy(io.Discard, client.nc); err != nil {
			t.Fatal(err)
		}
		wantElapsed(t, returned, 0)
	})
}

// The metrics count commands, clients and keys, and an unknown command creates no label value.
func TestMetrics(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		reg := prometheus.NewRegistry()
		srv := startServer(t, func(c *Config) { c.Metrics = reg })
		client := srv.dial()
		client.exchange("SET k v\r\nGET k\r\nfoo a b\r\nPING", "+OK\r\n$1\r\nv\r\n"+unknownFoo+"+PONG\r\n")
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]float64{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				name := f.GetName()
				for _, l := range m.GetLabel() {
					name += "/" + l.GetValue()
				}
				got[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
		for name, want := range map[string]float64{
			"pingd_store_commands_total/set": 1, "pingd_store_commands_total/get": 1,
			"pingd_store_commands_total/ping": 1, "pingd_store_clients": 1, "pingd_store_keys": 1,
			"pingd_store_error_replies_total": 1,
		} {
			if got[name] != want {
				t.Errorf("%s is %v, want %v", name, got[name], want)
			}
		}
		if _, ok := got["pingd_store_commands_total/foo"]; ok {
			t.Error("clients can add label values")
		}
	})
}

// The server neither crashes nor hangs for any input.
func FuzzServe(f *testing.F) {
	f.Add([]byte("MULTI\r\nSET a b\r\nEXEC\r\nSUBSCRIBE c\r\nPUBLISH c m\r\n"))
	f.Add([]byte("HELLO 3\r\nWATCH a\r\nCLIENT LIST\r\nCOMMAND\r\nCOMMAND DOCS get\r\nINFO all\r\n"))
	f.Add([]byte("CLIENT REPLY SKIP\r\nGET a\r\nCONFIG SET timeout 1 save x\r\nCONFIG GET *\r\nRESET\r\n"))
	f.Fuzz(func(t *testing.T, in []byte) {
		if strings.Contains(strings.ToUpper(string(in)), "PAUSE") {
			t.Skip("would delay the end of the connection")
		}
		testkit.InBothTiers(t, func(t *testing.T) {
			srv := startServer(t, func(c *Config) {
				c.Dir = t.TempDir()
				c.dialSource = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network") }
			})
			client := srv.dial()
			go func() { // a failed write shows in the read below
				_, _ = client.nc.Write(in)
				_ = testkit.CloseWrite(client.nc)
			}()
			if _, err := io.Copy(io.Discard, client.nc); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("the connection hangs")
			}
			if srv.stats.panics.Load() > 0 {
				t.Fatal("a handler panicked")
			}
		})
	})
}
