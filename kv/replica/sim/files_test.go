package sim

import (
	"slices"

	"github.com/hashicorp/raft-wal/types"

	"pingd/integration/testkit/simdisk"
)

// walFiles gives raft-wal the files of a simulated disk, as one process sees them. It implements
// types.VFS, and ignores directory names because the disk has only one directory.
type walFiles struct{ mount *mount }

func (v walFiles) ListDir(string) ([]string, error) { return v.mount.List(), nil }
func (v walFiles) Delete(_, name string) error      { return v.mount.Remove(name) }

func (v walFiles) Create(_, name string, size uint64) (types.WritableFile, error) {
	return writable(v.mount.Create(name, int(size)))
}

func (v walFiles) OpenReader(_, name string) (types.ReadableFile, error) {
	return writable(v.mount.Open(name))
}

func (v walFiles) OpenWriter(_, name string) (types.WritableFile, error) {
	return writable(v.mount.Open(name))
}

// writable returns f as an interface. After an error it returns a nil interface, not an interface
// that holds a nil pointer.
func writable(f *simdisk.File, err error) (types.WritableFile, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

// walIndex stores raft-wal's list of segments on a simulated disk, in place of a bbolt file. It
// implements types.MetaStore. Its writes are atomic and synced.
type walIndex struct{ mount *mount }

func (x walIndex) Load(string) (s types.PersistentState, err error) {
	x.mount.disk.Locked(func() { s = cloneState(x.mount.disk.walIndex) })
	return s, nil
}

func (x walIndex) CommitState(s types.PersistentState) error {
	if err := x.mount.SyncError(); err != nil {
		return err
	}
	x.mount.Commit(func() { x.mount.disk.walIndex = cloneState(s) })
	return nil
}

func (walIndex) GetStable([]byte) ([]byte, error) { return nil, nil }
func (walIndex) SetStable(_, _ []byte) error      { return nil }
func (walIndex) Close() error                     { return nil }

func cloneState(s types.PersistentState) types.PersistentState {
	s.Segments = slices.Clone(s.Segments)
	return s
}
