package logstore

import "os"

// segmentFile is a segment that is open for writing. The first Sync also makes the file's metadata
// and its directory entry durable. Later calls sync only the data, which is faster.
type segmentFile struct {
	*os.File
	dir *os.File // the directory; nil after the first Sync
}

// Sync implements types.WritableFile.
func (f *segmentFile) Sync() error {
	if f.dir == nil {
		return syncData(f.File)
	}
	err := f.File.Sync()
	if err == nil {
		err = f.dir.Sync()
		f.dir = nil
	}
	return err
}
