// Package dataowner keeps the data directory usable by the service after root has worked in it.
package dataowner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"pingd/kv/replica"
)

// Resolve returns the directory behind a symbolic link, such as systemd makes for a service with
// DynamicUser, or else dir: messages have it in commands like cp and mv, which would take the link.
func Resolve(dir string) string {
	if info, err := os.Lstat(filepath.Clean(dir)); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return dir
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return target
	}
	return dir
}

// ownFiles are what pingd makes in its data directory, which may hold other files too.
var ownFiles = []string{
	"lock", "stable.db", "log.db", "wal", "snapshots", "monitor", "dump.rdb",
	replica.NodeMarkerFile, replica.RecoverMarkerFile, replica.DivergenceFile, replica.DivergedDir,
}

// KeepOwner gives the files that root has made in dir to the owner of dir, so that the service can
// read them. For other users it does nothing.
func KeepOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return nil //nolint:nilerr // there is nothing to own
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	saved, _ := fs.Glob(os.DirFS(dir), replica.SavedPrefix+"*") // fails only for a malformed pattern
	for _, name := range slices.Concat(ownFiles, saved) {
		err := filepath.WalkDir(filepath.Join(dir, name), func(path string, _ fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			return os.Lchown(path, int(owner.Uid), int(owner.Gid))
		})
		if err != nil {
			return fmt.Errorf("give the files to the owner of %s: %w\nhint: chown -R --reference=%[1]s %[1]s", dir, err)
		}
	}
	return nil
}
