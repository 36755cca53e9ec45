package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// SetAside moves the log, term, vote and snapshots of dir into the directory to, which must be on
// the same file system and becomes a valid data directory. Everything else stays in dir, which may
// be a mount point. After a crash, SetAside must be called again to finish the move before dir is
// opened. Its error wraps ErrInUse if a process is using dir.
func SetAside(dir, to string) error {
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := os.MkdirAll(to, 0o700); err != nil {
		return fmt.Errorf("set data aside: %w", err)
	}
	if err := errors.Join(syncFile(filepath.Dir(to)), syncFile(dir)); err != nil {
		return err
	}
	for _, name := range []string{stableFile, walDir, boltLogFile, snapshotsDir} {
		target := filepath.Join(to, name)
		if _, err := os.Lstat(target); err == nil {
			continue
		}
		if err := os.Rename(filepath.Join(dir, name), target); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("set data aside: %w", err)
		}
	}
	return errors.Join(syncFile(to), syncFile(dir))
}

// DeleteSnapshot deletes a snapshot of a directory that no process uses.
func DeleteSnapshot(dir, id string) error {
	return os.RemoveAll(filepath.Join(dir, snapshotsDir, filepath.Base(id)))
}
