package store

import (
	"context"
	"io"
	"runtime/debug"

	"pingd/kv/backup"
)

// Backup returns a pingd backup, in the format of "pingd backup", and the revision that it contains
// at least. The caller must close r. An error of the node's disk is returned unchanged.
func (s *Store) Backup(ctx context.Context) (revision int64, r io.ReadCloser, err error) {
	view, err := s.Linearizable(ctx)
	if err != nil {
		return 0, nil, err
	}
	point, state, err := s.replica.Backup(ctx, true /* stale: the node has just caught up */)
	if err != nil {
		if s.replica.Diverged() {
			return 0, nil, ErrDiverged
		}
		return 0, nil, err
	}
	head := backup.Head{
		Created: point.Taken.UTC(), Cluster: point.Cluster, Node: point.Node,
		Index: point.Index, Term: point.Term, Level: point.Level,
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		head.Program = info.Main.Version
	}
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() { // exits at the latest when the reader is closed
		defer close(done)
		defer state.Close()
		to.CloseWithError(backup.Write(to, head, state))
	}()
	return view.Revision(), &backupReader{PipeReader: from, done: done}, nil
}

// backupReader reads a backup that a goroutine writes.
type backupReader struct {
	*io.PipeReader
	done <-chan struct{} // closed when the goroutine has exited
}

// Close waits until the snapshot file is closed.
func (r *backupReader) Close() error {
	err := r.PipeReader.Close()
	<-r.done
	return err
}
