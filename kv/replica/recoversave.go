package replica

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	// SavedPrefix begins the names of the directories in which a Recovery keeps the old
	// files. Each is a complete data directory within the node's own.
	SavedPrefix = "before-recover"
	// LostFile is the file in such a directory that holds the output of Recovery.WriteLost.
	LostFile = "dropped.txt"
)

// saveOldFiles is the first step of Recovery.Commit. It keeps what the recovery is about to drop: a
// copy of the store's files, and a list of the dropped commands.
//
// r.pending is the record that an interrupted Commit has left. Its Index is the index of the new
// snapshot, one more than the last entry of the log at that time, and Saved names the copy.
func (r *Recovery) saveOldFiles() error {
	// After an interrupted Commit the first copy stays, because only it has the old cluster ID.
	// That copy is outdated if 0.2, which ignores a pending Commit, has extended the log since.
	_, err := os.Stat(r.Saved())
	hasCurrentCopy := err == nil && r.pending.Index == r.Index+1
	if !hasCurrentCopy {
		r.pending.Saved = ""
		if !r.drop.Any() {
			return nil
		}
		if r.pending.Saved, err = copyStoreFiles(r.dir); err != nil {
			return fmt.Errorf("keep a copy of the old files: %w", err)
		}
	}
	if err := writeSynced(filepath.Join(r.Saved(), LostFile), r.WriteLost); err != nil {
		return fmt.Errorf("list the dropped commands: %w", err)
	}
	return errors.Join(syncDir(r.Saved()), syncDir(r.dir))
}

// copyStoreFiles copies the store's files to a new directory within dir, and returns its name.
func copyStoreFiles(dir string) (name string, err error) {
	temp := filepath.Join(dir, SavedPrefix+".tmp")
	if err := errors.Join(os.RemoveAll(temp), os.Mkdir(temp, 0o700)); err != nil {
		return "", err
	}
	defer os.RemoveAll(temp) // frees the space after an error
	for _, file := range []string{"stable.db", "log.db", "wal", "snapshots"} {
		from := filepath.Join(dir, file)
		if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		// Snapshots are large and never change, so hard links are enough.
		if err := copyTree(from, filepath.Join(temp, file), file == "snapshots"); err != nil {
			return "", err
		}
	}
	for n := 1; ; n++ {
		name = fmt.Sprintf("%s-%d", SavedPrefix, n)
		if _, err := os.Lstat(filepath.Join(dir, name)); err != nil {
			return name, os.Rename(temp, filepath.Join(dir, name))
		}
	}
}

// copyTree copies a file or a directory durably. With link it tries hard links first.
func copyTree(from, to string, link bool) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		if link && os.Link(from, to) == nil {
			return nil
		}
		return writeSynced(to, func(w io.Writer) error {
			_, err := io.Copy(w, source)
			return err
		})
	}
	names, err := source.Readdirnames(0)
	if err := errors.Join(err, os.Mkdir(to, 0o700)); err != nil {
		return err
	}
	for _, name := range names {
		if err := copyTree(filepath.Join(from, name), filepath.Join(to, name), link); err != nil {
			return err
		}
	}
	return syncDir(to)
}

// writeSynced creates or replaces a file that only its owner may read, and syncs it.
func writeSynced(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Sync(), f.Close())
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
