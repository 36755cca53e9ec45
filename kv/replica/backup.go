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

// Point is the position in the log at which a backup was taken.
type Point struct {
	Cluster, Node string
	Index, Term   uint64 // the last entry that the backup includes
	Level         uint8  // the highest log format version among the included entries
	Taken         time.Time
}

// Backup returns a snapshot of the engine, which the caller must close. The snapshot includes
// everything that was acknowledged before the call. If stale is set, it includes only what this
// node has applied, and no leader is needed. The snapshot is read from a file, so a slow reader
// neither delays writes nor uses memory.
//
// Backup returns ErrNoLeader, ErrDiverged, the error of ctx, or an error from taking or opening the
// snapshot.
func (r *Replica) Backup(ctx context.Context, stale bool) (Point, io.ReadCloser, error) {
	if r.raftNode() == nil {
		return Point{}, nil, ErrNoLeader
	}
	if r.checker.Diverged() {
		return Point{}, nil, ErrDiverged
	}
	if !stale {
		if err := r.catchUpWithLeader(ctx); err != nil {
			return Point{}, nil, err
		}
	}
	// A newer snapshot may replace the one that is about to be opened.
	const attempts = 3
	for range attempts {
		p, rc, err := r.openSnapshot(ctx)
		if !errors.Is(err, errSuperseded) {
			return p, rc, err
		}
	}
	return Point{}, nil, errSuperseded
}

var errSuperseded = errors.New("snapshots are replaced faster than one can be opened")

// catchUpWithLeader waits until this node has applied everything that any node acknowledged before
// the call.
func (r *Replica) catchUpWithLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RouteWait)
	defer cancel()
	for {
		index, err := r.leaderIndex(ctx)
		if err == nil {
			return r.fsm.Wait(ctx, index, 0 /* any term */)
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return ErrNoLeader
		}
	}
}

// leaderIndex asks the leader for a log index that covers everything acknowledged before the call.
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
		return 0, errors.New("the leader's response is malformed")
	}
	return index, nil
}

// confirmedIndex implements leaderIndex on the leader itself. It waits until an entry of the
// leader's term is applied, because until then the commit index may be lower than what earlier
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

// keepAllEntries is the number of trailing entries that a backup's snapshot leaves in the log.
// Frequent backups must not shorten the log, from which other nodes catch up after a restart.
const keepAllEntries = 1 << 62

// openSnapshot opens a snapshot of everything that has been applied. It takes a new snapshot unless
// the newest one is recent enough.
func (r *Replica) openSnapshot(ctx context.Context) (Point, io.ReadCloser, error) {
	applied, _ := r.fsm.Applied()
	if index, _, _ := r.lastSnapshot(); index < applied {
		done := make(chan error, 1)
		if !r.spawn(func() { done <- r.takeSnapshot(keepAllEntries) }) {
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
	body, level, err := fsm.SkipHeader(rc)
	if err != nil {
		return Point{}, nil, errors.Join(err, rc.Close())
	}
	p := Point{Cluster: r.bootstrapper.Cluster(), Node: r.cfg.Name, Index: newest.Index, Term: newest.Term, Level: level, Taken: time.Now()}
	return p, struct {
		io.Reader
		io.Closer
	}{body, rc}, nil
}
