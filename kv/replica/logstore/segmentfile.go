package logstore

import "os"

// segmentFile is a segment that is written to. Its name and all its metadata reach the disk with the
// first Sync.
type segmentFile struct {
	*os.File
	dir *os.File // nil after that
}

// Sync implements types.WritableFile.
func (f *segmentFile) Sync() error {
	if f.dir == nil {
		return syncData(f.File)
	}
	err := f.File.Sync()
	if err == nil {
		err, f.dir = f.dir.Sync(), nil
	}
	return err
}
