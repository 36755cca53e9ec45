package server

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/backup"
	"pingd/kv/engine/keyspace"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// These tests cover PINGD BACKUP, whose reply is a streamed string. startServer runs a server on a
// fake store without a log, and exchange sends commands and expects exactly the given reply.

// PINGD BACKUP streams a valid backup. The fake store reports it as taken on node n1 at log index
// 7.
func TestBackupCommand(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("SET a 1", "+OK\r\n")
		// Replies of a pipeline with a backup stay in order.
		client.send("ECHO before\r\nPINGD BACKUP\r\nECHO after\r\n")
		client.want("$6\r\nbefore\r\n")
		s, err := resp.NewStreamReader(client.reader)
		if err != nil {
			t.Fatal(err)
		}
		keys := 0
		header, _, err := backup.Read(s, func(keyspace.Stored) error { keys++; return nil })
		if err != nil || keys != 1 || header.Node != "n1" || header.Index != 7 {
			t.Errorf("%d keys, header %+v, %v", keys, header, err)
		}
		if _, err := io.Copy(io.Discard, s); err != nil {
			t.Fatal(err)
		}
		client.want("$5\r\nafter\r\n")
	})
}

// PINGD BACKUP is refused before AUTH, with wrong arguments, inside MULTI and on a connection with
// subscriptions.
func TestBackupRefused(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(cfg *Config) { cfg.Passwords.Full = []string{"s"} })
		client := srv.dial()
		client.exchange("PINGD BACKUP", "-NOAUTH Authentication required.\r\n")
		client.exchange("AUTH s", "+OK\r\n")
		client.exchange("PINGD BACKUP NOW", "-ERR wrong number of arguments for 'pingd|backup' command\r\n")
		client.exchange("MULTI", "+OK\r\n")
		client.exchange("PINGD BACKUP", "-ERR Command not allowed inside a transaction\r\n")
		client.exchange("DISCARD", "+OK\r\n")
		client.exchange("HELLO 3", "")
		client.send("SUBSCRIBE c\r\nPINGD BACKUP\r\n")
		for {
			line, err := client.reader.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasPrefix(line, "-ERR PINGD BACKUP is not possible") {
				break
			}
		}
	})
}

// failingStore returns incomplete backups, or none.
type failingStore struct {
	*singleNodeStore
	startErr, readErr error
}

func (s *failingStore) Backup(context.Context, bool) (replica.Point, io.ReadCloser, error) {
	if s.startErr != nil {
		return replica.Point{}, nil, s.startErr
	}
	return replica.Point{}, io.NopCloser(io.MultiReader(strings.NewReader(strings.Repeat("x", 1<<20)), errorReader{s.readErr})), nil
}

type errorReader struct{ err error }

func (e errorReader) Read([]byte) (int, error) { return 0, e.err }

// A client can distinguish an incomplete backup from a complete backup.
func TestIncompleteBackup(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		store := &failingStore{singleNodeStore: newSingleNodeStore(), readErr: errors.New("disk says no")}
		srv := startServer(t, func(cfg *Config) { cfg.Store = store })
		client := srv.dial()
		client.send("PINGD BACKUP\r\n")
		s, err := resp.NewStreamReader(client.reader)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, s); !errors.Is(err, io.ErrUnexpectedEOF) || n < 1<<20 {
			t.Errorf("read %d bytes, %v", n, err)
		}
		client.wantClosed()

		store.startErr = replica.ErrNoLeader
		client = srv.dial()
		client.exchange("PINGD BACKUP STALE", "-CLUSTERDOWN no leader was found in time: the command was not applied\r\n")
		client.exchange("PING", "+PONG\r\n")
	})
}

// A client that stops reading is disconnected, and delays neither other clients nor the stop.
func TestBackupOfSlowReader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		endless := &endlessStore{singleNodeStore: newSingleNodeStore()}
		srv := startServer(t, func(cfg *Config) { cfg.Store, cfg.WriteTimeout = endless, 100*time.Millisecond })
		slow, began := srv.dial(), time.Now()
		slow.send("PINGD BACKUP\r\n")
		other := srv.dial()
		other.exchange("PING", "+PONG\r\n")
		wantElapsed(t, began, 0)
		srv.wantDisconnectAfter(100 * time.Millisecond)
	})
}

// endlessStore returns a backup that never ends.
type endlessStore struct{ *singleNodeStore }

func (s *endlessStore) Backup(context.Context, bool) (replica.Point, io.ReadCloser, error) {
	return replica.Point{}, io.NopCloser(zeros{}), nil
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// A stop does not wait for a backup.
func TestBackupEndsWithTheServer(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(cfg *Config) { cfg.Store = &endlessStore{newSingleNodeStore()} })
		client := srv.dial()
		client.send("PINGD BACKUP\r\n")
		s, err := resp.NewStreamReader(client.reader)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.CopyN(io.Discard, s, 1<<20); err != nil {
			t.Fatal(err)
		}
		stopped := make(chan struct{})
		go func() { srv.stop(); close(stopped) }()
		if _, err := io.Copy(io.Discard, s); err == nil {
			t.Error("the backup ended as if it were complete")
		}
		<-stopped
	})
}
