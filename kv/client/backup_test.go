package client_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/backup"
	"pingd/kv/client"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// unusedAddr is an address on which nothing listens.
const unusedAddr = "127.99.99.99:1"

// startCannedServer starts a server that reads one line from each connection, sends reply and
// closes the connection.
func startCannedServer(t *testing.T, reply string) string {
	t.Helper()
	ln := testkit.Listen(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = bufio.NewReader(conn).ReadString('\n')
			_, _ = io.WriteString(conn, reply)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-done })
	return ln.Addr().String()
}

// newClient returns a client of addrs that is closed after the test. An empty secret means no
// password.
func newClient(t *testing.T, secret string, addrs ...string) *client.Client {
	t.Helper()
	var secrets []string
	if secret != "" {
		secrets = []string{secret}
	}
	c, err := client.New(client.ForTier(t, client.Config{Addrs: addrs, Secrets: secrets}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Backup skips unreachable nodes, detects an incomplete stream, and maps error replies to this
// package's errors. A backup is a streamed string: "$?", then chunks that each begin with
// ";length", then ";0".
func TestBackupStream(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx := t.Context()
		good := startCannedServer(t, "$?\r\n;5\r\nHello\r\n;0\r\n")
		refused := startCannedServer(t, "-ERR unknown command 'PINGD'\r\n")
		c := newClient(t, "", unusedAddr, good)
		rc, err := c.Backup(ctx, false /* stale */)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(rc); string(b) != "Hello" || err != nil {
			t.Errorf("read %q, %v", b, err)
		}
		if err := rc.Close(); err != nil {
			t.Error(err)
		}

		rc, err = newClient(t, "", startCannedServer(t, "$?\r\n;5\r\nHel")).Backup(ctx, true /* stale */)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(rc); !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "stopped sending the backup") {
			t.Errorf("incomplete backup: %v", err)
		}
		_ = rc.Close()

		var reply *client.ReplyError
		if _, err := newClient(t, "", refused, good).Backup(ctx, false); !errors.As(err, &reply) {
			t.Errorf("server without backups: %v", err)
		}
		if _, err := newClient(t, "", startCannedServer(t, "-NOAUTH Authentication required.\r\n")).Backup(ctx, false); !errors.Is(err, client.ErrAuth) {
			t.Errorf("without a password: %v", err)
		}
		if _, err := newClient(t, "wrong", startCannedServer(t, "-WRONGPASS no\r\n")).Backup(ctx, false); !errors.Is(err, client.ErrAuth) {
			t.Errorf("with a wrong password: %v", err)
		}
		_, err = newClient(t, "", unusedAddr, startCannedServer(t, "-CLUSTERDOWN no leader\r\n"), startCannedServer(t, "+OK\r\n")).Backup(ctx, false)
		if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "CLUSTERDOWN no leader") {
			t.Errorf("no node with a backup: %v", err)
		}
	})
}

// Cancelling the context ends the wait for a node that does not respond.
func TestBackupEndsWithItsContext(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t) // connections wait in its backlog
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := newClient(t, "", ln.Addr().String()).Backup(ctx, false); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v", err)
		}
		if took := time.Since(start); took != 50*time.Millisecond {
			t.Errorf("took %v", took)
		}
	})
}

// A payload that is sent twice is applied once, and the backups of all nodes are equal.
func TestLoadAndBackupOfARealStore(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes := startStore(t, 3)
		awaitLeader(t, nodes)
		c := newClient(t, "", nodes[0].redis)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		// The payload, in the format of package loadfmt, sets the key "s" to "ab" in two parts.
		payload := []byte("\x01k\x01\x01s\x00\x01am\x01\x01s\x01b")
		for range 2 {
			got, err := c.Load(ctx, "token", payload)
			if err != nil || got != (client.Loaded{Set: 1}) {
				t.Fatalf("Load: %+v, %v", got, err)
			}
		}
		if v, err := c.Do(ctx, "GET", "s"); v != "ab" || err != nil {
			t.Errorf("GET s = %v, %v", v, err)
		}
		if _, err := c.Load(ctx, "other", []byte("?")); err == nil || !strings.Contains(err.Error(), "malformed bulk payload") {
			t.Errorf("a malformed payload: %v", err)
		}
		if sizes, err := c.Sizes(ctx); err != nil || len(sizes) != 16 || sizes[0] != 1 {
			t.Errorf("sizes %v, %v", sizes, err)
		}
		var first string
		for _, n := range nodes {
			rc, err := newClient(t, "", n.redis).Backup(ctx, false)
			if err != nil {
				t.Fatal(err)
			}
			var keys []string
			header, _, err := backup.Read(rc, func(k keyspace.Stored) error {
				keys = append(keys, fmt.Sprintf("%d %q %d %q", k.DB, k.Name, k.ExpireAt, value.Append(nil, k.Value)))
				return nil
			})
			_ = rc.Close()
			if err != nil || header.Node != n.name {
				t.Fatalf("%s: header %+v, %v", n.name, header, err)
			}
			if first == "" {
				first = fmt.Sprint(keys)
			}
			if len(keys) != 1 || fmt.Sprint(keys) != first {
				t.Errorf("%s has %v, %s has %s", n.name, keys, nodes[0].name, first)
			}
		}
	})
}
