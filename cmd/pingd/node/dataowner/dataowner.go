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

// Resolve returns the target of dir if dir is a symbolic link, as it is for a systemd service with
// DynamicUser, and otherwise dir. Error messages put the directory into commands such as cp and mv,
// which would otherwise act on the link.
func Resolve(dir string) string {
	if info, err := os.Lstat(filepath.Clean(dir)); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return dir
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return target
	}
	return dir
}

// dataFiles lists the entries that pingd creates in its data directory. The directory may hold
// other files too.
var dataFiles = []string{
	"lock", "stable.db", "log.db", "wal", "snapshots", "monitor", "dump.rdb",
	replica.NodeMarkerFile, replica.RecoverMarkerFile, replica.DivergenceFile, replica.DivergedDir,
}

// KeepOwner changes the owner of pingd's files in dir to the owner of dir, so that the service can
// use the files that root created. It does nothing unless the process runs as root.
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
	for _, name := range slices.Concat(dataFiles, saved) {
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
