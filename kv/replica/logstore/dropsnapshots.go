package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// OlderSnapshotBytes returns the disk space that DropOlderSnapshots would free.
func (s *Store) OlderSnapshotBytes() (bytes int64) {
	list, err := s.listSnapshotFiles()
	if err != nil || len(list) == 0 {
		return 0
	}
	for _, meta := range list[1:] {
		bytes += meta.Size
	}
	return bytes
}

// DropOlderSnapshots removes all snapshots but the newest. Older snapshots are kept in case the
// newest is damaged, so it verifies the newest first.
func (s *Store) DropOlderSnapshots() error {
	list, err := s.listSnapshotFiles()
	if err != nil || len(list) < 2 {
		return err
	}
	_, state, err := s.Snapshots.Open(list[0].ID)
	if err != nil {
		return fmt.Errorf("verify the newest snapshot: %w", err)
	}
	err = state.Close()
	for _, meta := range list[1:] {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, snapshotsDir, meta.ID)))
	}
	return err
}

// listSnapshotFiles lists the snapshots, newest first. It lists none for a Store without a directory.
func (s *Store) listSnapshotFiles() ([]*raft.SnapshotMeta, error) {
	if s.lock == nil {
		return nil, nil
	}
	return s.Snapshots.List()
}
