package datacmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// outFile is an output file that is either complete or absent. It is written under a temporary name
// in the same directory, and renamed once it has been synced to disk.
type outFile struct {
	io.Writer
	temp *os.File // nil for standard output, and after commit
	path string
}

// createOutFile creates a file at path. The path "-" stands for stdout.
func createOutFile(path string, stdout io.Writer) (*outFile, error) {
	if path == stdioName {
		return &outFile{Writer: stdout}, nil
	}
	// Renaming would replace a device or a pipe by a file.
	info, err := os.Stat(path)
	switch {
	case err == nil && !info.Mode().IsRegular():
		return nil, fmt.Errorf("write %s: it is not a regular file\nhint: pingd backup - > %[1]s", path)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("write %s: %w", path, err)
	}
	temp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // readable only by its owner
	if err != nil {
		return nil, fmt.Errorf("write %s: %w\nhint: ls -ld %s", path, withoutPath(err), filepath.Dir(path))
	}
	return &outFile{Writer: temp, temp: temp, path: path}, nil
}

// withoutPath strips the operation and file name from a file error, for messages that already name
// the file.
func withoutPath(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// commit syncs the file and renames it to its final name.
func (f *outFile) commit() error {
	if f.temp == nil {
		return nil
	}
	if err := f.temp.Sync(); err != nil {
		return err
	}
	if err := f.temp.Close(); err != nil {
		return err
	}
	if err := os.Rename(f.temp.Name(), f.path); err != nil {
		return err
	}
	f.temp = nil
	dir, err := os.Open(filepath.Dir(f.path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// abort removes the file unless it was committed.
func (f *outFile) abort() {
	if f.temp == nil {
		return
	}
	_ = f.temp.Close() // may be closed already
	_ = os.Remove(f.temp.Name())
	f.temp = nil
}
