//go:build e2e

package hotrestart

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serveOnce accepts one connection and sends text.
func serveOnce(t *testing.T, ln net.Listener, text string) {
	t.Helper()
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(conn, text)
	_ = conn.Close()
}

// startOffer offers ln under the name "web" at path. taken receives the result of Offer.Run.
func startOffer(t *testing.T, path string, ln net.Listener) (o *Offer, taken chan bool) {
	t.Helper()
	o, err := NewOffer(map[string]net.Listener{"web": ln}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := o.Listen(path); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	taken = make(chan bool, 1)
	ended := make(chan struct{})
	go func() { taken <- o.Run(ctx); close(ended) }()
	t.Cleanup(func() { cancel(); <-ended; o.Close() })
	return o, taken
}

// A client that connects before the takeover is served by the new process, on the same socket,
// and the previous process stops.
func TestTakeover(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	ln := testkit.Listen(t)
	addr := ln.Addr().String()
	o, taken := startOffer(t, path, ln)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	i, err := Take(t.Context(), path)
	if err != nil || i == nil {
		t.Fatal(i, err)
	}
	client, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if got := i.Listener("web", "127.0.0.1:1"); got != nil {
		t.Error("got a listener for another port")
	}
	if got := i.Listener("other", addr); got != nil {
		t.Error("got a listener for another name")
	}
	mine := i.Listener("web", addr)
	if mine == nil {
		t.Fatal("the listener was not inherited")
	}
	defer mine.Close()
	if err := i.Done(); err != nil {
		t.Fatal(err)
	}
	if !<-taken {
		t.Error("the previous process was not stopped")
	}
	o.Close()
	_ = ln.Close()
	serveOnce(t, mine, "successor")
	if text, err := io.ReadAll(client); err != nil || string(text) != "successor" {
		t.Errorf("%q, %v", text, err)
	}
	// The new process offers the listeners at the same path.
	_, again := startOffer(t, path, mine)
	i, err = Take(t.Context(), path)
	if err != nil || i.Done() != nil || !<-again {
		t.Error("a third process could not take over", err)
	}
}

// If a new process fails, the previous one continues, and others can take over.
func TestFailedTakeover(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	ln := testkit.Listen(t)
	_, taken := startOffer(t, path, ln)
	for range 3 {
		i, err := Take(t.Context(), path)
		if err != nil || i == nil {
			t.Fatal(i, err)
		}
		i.Close()
	}
	// A client that speaks another protocol must not end the offer either.
	other, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = other.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	_ = other.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	serveOnce(t, ln, "still here")
	if text, err := io.ReadAll(client); err != nil || string(text) != "still here" {
		t.Errorf("%q, %v", text, err)
	}
	i, err := Take(t.Context(), path)
	if err != nil || i.Done() != nil || !<-taken {
		t.Error("cannot take over any more", err)
	}
}

// At the first start, and after a crash, there is nothing to take over.
func TestNothingToTakeOver(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	if i, err := Take(t.Context(), path); i != nil || err != nil {
		t.Error(i, err)
	}
	o, err := NewOffer(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := o.Listen(path); err != nil {
		t.Fatal(err)
	}
	o.Close() // leaves the socket behind, as a crash does
	if i, err := Take(t.Context(), path); i != nil || err != nil {
		t.Error(i, err)
	}
	if err := (*Inheritance)(nil).Done(); err != nil {
		t.Error(err)
	}
	(*Inheritance)(nil).Close()
	if o.Listen(filepath.Join(path, "x", "y")) == nil {
		t.Error("listened at an impossible path")
	}
	if _, err := NewOffer(map[string]net.Listener{"x": nil}, nil); err == nil {
		t.Error("offered a nil listener")
	}
}

// Take fails if another program listens at the path. This program sends the name of a listener, but
// no file descriptor.
func TestForeignSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if conn, err := ln.Accept(); err == nil {
			_, _ = io.WriteString(conn, `["web"]`)
			_ = conn.SetReadDeadline(time.Now().Add(testkit.Patience))
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	}()
	if i, err := Take(t.Context(), path); err == nil {
		t.Error(i)
	}
	<-done
}

// A proxy may have many TCP listeners.
func TestManyListeners(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	all := map[string]net.Listener{}
	for range 100 {
		ln := testkit.Listen(t)
		all["proxy-tcp "+ln.Addr().String()] = ln
	}
	o, err := NewOffer(all, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	if err := o.Listen(path); err != nil {
		t.Fatal(err)
	}
	taken := make(chan bool, 1)
	go func() { taken <- o.Run(t.Context()) }()
	i, err := Take(t.Context(), path)
	if err != nil {
		o.Close()
		<-taken
		t.Fatal(err)
	}
	for name, ln := range all {
		mine := i.Listener(name, ln.Addr().String())
		if mine == nil {
			t.Errorf("%s was not inherited", name)
			continue
		}
		_ = mine.Close()
	}
	if err := i.Done(); err != nil || !<-taken {
		t.Error("not taken over", err)
	}
}
