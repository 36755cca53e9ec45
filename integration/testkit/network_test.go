package testkit_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The tests in this file run on the simulated network and, with the build tag e2e, on real sockets.
// They show that both behave alike wherever other tests rely on it.

func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	ln := testkit.Listen(t)
	client = testkit.Dial(t, ln.Addr().String())
	server, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return client, server
}

func expectError(t *testing.T, what string, err error, want ...error) {
	t.Helper()
	for _, w := range want {
		if errors.Is(err, w) {
			return
		}
	}
	t.Errorf("%s: %v, want %v", what, err, want)
}

func readByte(conn net.Conn) error {
	_, err := conn.Read(make([]byte, 1))
	return err
}

// Bytes arrive in order, and after CloseWrite the other direction still works.
func TestConnectionIsAStreamWithHalfClose(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client, server := connect(t)
		if from, ok := server.RemoteAddr().(*net.TCPAddr); !ok || !from.IP.IsLoopback() || from.String() != client.LocalAddr().String() {
			t.Errorf("the server sees %#v, the client is at %v", server.RemoteAddr(), client.LocalAddr())
		}
		sent := bytes.Repeat([]byte("0123456"), 100_000)
		written := make(chan error)
		go func() {
			_, err := client.Write(sent)
			written <- errors.Join(err, testkit.CloseWrite(client))
		}()
		got, err := io.ReadAll(server)
		if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
			t.Fatalf("%d of %d bytes arrived, %v", len(got), len(sent), err)
		}
		_, err = client.Write([]byte("x"))
		expectError(t, "write after CloseWrite", err, syscall.EPIPE)
		if _, err := io.WriteString(server, "reply"); err != nil {
			t.Fatal(err)
		}
		_ = server.Close()
		if got, err := io.ReadAll(client); err != nil || string(got) != "reply" {
			t.Errorf("the reply is %q, %v", got, err)
		}
	})
}

// A deadline ends a write that blocks on full buffers, and a read.
func TestDeadlinesEndReadsAndWrites(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client, _ := connect(t)
		_ = client.SetDeadline(time.Now().Add(10 * time.Millisecond))
		var err error
		for chunk := make([]byte, 64<<10); err == nil; { // until the buffers are full
			_, err = client.Write(chunk)
		}
		expectError(t, "write", err, os.ErrDeadlineExceeded)
		var timeout net.Error
		if err := readByte(client); !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("read: %v, want a timeout", err)
		}
	})
}

// Close ends a blocked Read, Write and Accept with net.ErrClosed.
func TestCloseEndsBlockedCalls(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client, _ := connect(t)
		ln := testkit.Listen(t)
		errs := make(chan error)
		go func() { errs <- readByte(client) }()
		go func() {
			_, err := client.Write(make([]byte, 32<<20))
			errs <- err
		}()
		go func() {
			_, err := ln.Accept()
			errs <- err
		}()
		time.Sleep(time.Millisecond)
		_, _ = client.Close(), ln.Close()
		for range 3 {
			expectError(t, "a blocked call", <-errs, net.ErrClosed)
		}
	})
}

// A closed peer, a reset and a missing listener cause the same errors as with TCP.
func TestClosedOrResetPeer(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client, server := connect(t)
		_ = server.Close()
		if err := readByte(client); err != io.EOF {
			t.Errorf("read after the peer's close: %v", err)
		}
		_, err := client.Write([]byte("x"))
		if err != nil {
			t.Errorf("the first write after the peer's close: %v", err)
		}
		for err == nil {
			_, err = client.Write([]byte("x"))
		}
		expectError(t, "a later write", err, syscall.EPIPE, syscall.ECONNRESET)

		client, server = connect(t)
		testkit.Reset(server)
		expectError(t, "read after the peer's reset", readByte(client), syscall.ECONNRESET)

		_, err = testkit.Dialer(t)(t.Context(), testkit.Addr(t))
		var op *net.OpError
		if !errors.As(err, &op) || op.Op != "dial" || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial without a listener: %v", err)
		}
	})
}
