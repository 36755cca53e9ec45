package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// Point is the point of the log that a backup was taken at.
type Point struct {
	Cluster, Node string
	Index, Term   uint64 // of the last entry that it includes
	Level         uint8  // the highest of these entries (spec.Level)
	Taken         time.Time
}

// Backup returns the engine's snapshot at one point of the log. It includes everything
// acknowledged before the call, or, if stale, what this node has applied, which needs
// no leader. It is read from a file, so a slow reader delays no writes and takes no
// memory. The caller closes it.
//
// Errors: ErrNoLeader, ErrDiverged, those of ctx, and those of taking and opening a snapshot.
func (r *Replica) Backup(ctx context.Context, stale bool) (Point, io.ReadCloser, error) {
	if r.raftNode() == nil {
		return Point{}, nil, ErrNoLeader
	}
	if r.checker.Diverged() {
		return Point{}, nil, ErrDiverged
	}
	if !stale {
		if err := r.catchUp(ctx); err != nil {
			return Point{}, nil, err
		}
	}
	// A newer snapshot may replace the one that is about to be opened.
	for range 3 {
		p, rc, err := r.openSnapshot(ctx)
		if !errors.Is(err, errSuperseded) {
			return p, rc, err
		}
	}
	return Point{}, nil, errSuperseded
}

var errSuperseded = errors.New("snapshots are replaced faster than one can be opened")

// catchUp waits until this node has applied everything that any node acknowledged
// before the call.
func (r *Replica) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RouteWait)
	defer cancel()
	for {
		index, err := r.leaderIndex(ctx)
		if err == nil {
			return r.fsm.Wait(ctx, index, 0)
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return ErrNoLeader
		}
	}
}

// leaderIndex returns a log index from the leader that is at or after everything
// acknowledged before the call.
func (r *Replica) leaderIndex(ctx context.Context) (uint64, error) {
	to := r.route()
	switch {
	case to.Self:
		return r.confirmedIndex(ctx)
	case to.Addr == "":
		return 0, ErrNoLeader
	}
	ctx, cancel := r.whileLeaderIs(ctx, to.Name)
	defer cancel()
	conn, err := r.control.Get(ctx, to.Name, to.Addr)
	var b []byte
	if err == nil {
		b, err = conn.Call(ctx, transport.KindIndex, nil)
	}
	if err != nil {
		return 0, cmp.Or(context.Cause(ctx), err)
	}
	index, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, errors.New("the leader's answer is malformed")
	}
	return index, nil
}

// confirmedIndex is leaderIndex on the leader itself. It waits for an entry of the
// leader's term: until one is applied, the commit index may lag behind what earlier
// leaders acknowledged.
func (r *Replica) confirmedIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RouteWait)
	defer cancel()
	index, term, err := r.readIndex.get(ctx)
	if err != nil {
		return 0, err
	}
	if err := r.fsm.Wait(ctx, index, term); err != nil {
		return 0, err
	}
	applied, _ := r.fsm.Applied()
	return applied, nil
}

// handleIndex answers transport.KindIndex.
func (r *Replica) handleIndex(ctx context.Context) ([]byte, error) {
	index, err := r.confirmedIndex(ctx)
	if err != nil {
		return nil, err
	}
	return binary.AppendUvarint(nil, index), nil
}

// keepWholeLog is the number of trailing entries for the snapshot of a backup. Frequent
// backups must not shorten the log that nodes need after a restart.
const keepWholeLog = 1 << 62

// openSnapshot opens a snapshot of everything applied now. It takes one unless the
// newest will do.
func (r *Replica) openSnapshot(ctx context.Context) (Point, io.ReadCloser, error) {
	applied, _ := r.fsm.Applied()
	if index, _, _ := r.lastSnapshot(); index < applied {
		done := make(chan error, 1)
		if !r.spawn(func() { done <- r.takeSnapshot(keepWholeLog) }) {
			return Point{}, nil, ErrClosed
		}
		select {
		case err := <-done:
			if err != nil {
				return Point{}, nil, err
			}
		case <-ctx.Done():
			return Point{}, nil, ctx.Err()
		}
	}
	list, err := r.store.Snapshots.List()
	if err != nil || len(list) == 0 {
		return Point{}, nil, errors.Join(errors.New("open snapshot: there is none"), err)
	}
	newest := list[0]
	if newest.Index < applied {
		return Point{}, nil, fmt.Errorf("take snapshot: it ends at log index %d, applied is %d", newest.Index, applied)
	}
	_, rc, err := r.store.Snapshots.Open(newest.ID)
	if err != nil {
		if again, _, id := r.lastSnapshot(); id != newest.ID && again >= newest.Index {
			return Point{}, nil, errSuperseded
		}
		return Point{}, nil, fmt.Errorf("open snapshot: %w", err)
	}
	body, level, err := fsm.SkipHead(rc)
	if err != nil {
		return Point{}, nil, errors.Join(err, rc.Close())
	}
	p := Point{Cluster: r.bootstrapper.Cluster(), Node: r.cfg.Name, Index: newest.Index, Term: newest.Term, Level: level, Taken: time.Now()}
	return p, struct {
		io.Reader
		io.Closer
	}{body, rc}, nil
}
