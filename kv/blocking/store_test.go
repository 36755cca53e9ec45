package blocking

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/kv/engine"
	"pingd/kv/replica"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// command returns the command with the given space-separated words.
func command(words string) engine.Command {
	return engine.Command{Proto: 2, Args: bytes.Fields([]byte(words))}
}

// fakeStore is a Store that applies commands directly to an engine. It never reaches another leader.
type fakeStore struct {
	mu         sync.Mutex // serializes Do, as the log would
	engine     *engine.Engine
	isFollower atomic.Bool
	// beforeDo, if set, runs at the start of Do. If it returns an error, Do fails with that error.
	beforeDo func(cmds []engine.Command) error
}

func newFakeStore() *fakeStore { return &fakeStore{engine: engine.New(engine.Options{})} }

func (s *fakeStore) Do(_ context.Context, cmds []engine.Command, out *engine.Replies) error {
	if s.beforeDo != nil {
		if err := s.beforeDo(cmds); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.engine.Apply(engine.Stamp{UnixMilli: time.Now().UnixMilli()}, cmds, out)
	return nil
}

func (s *fakeStore) Engine() *engine.Engine        { return s.engine }
func (s *fakeStore) IsLeader() bool                { return !s.isFollower.Load() }
func (s *fakeStore) SetServer(replica.ServerHooks) {}

func (s *fakeStore) AskLeader([]byte, func([]byte, error)) error { return replica.ErrNoLeader }

// onlyReads reports whether none of the commands writes.
func onlyReads(cmds []engine.Command) bool {
	return !slices.ContainsFunc(cmds, func(c engine.Command) bool { return c.Txn != nil || c.Resolve().Writes() })
}

// runManager runs m until the test ends.
func runManager(t *testing.T, m *Manager) {
	var running sync.WaitGroup
	running.Go(func() { m.Run(t.Context()) })
	t.Cleanup(running.Wait)
}
