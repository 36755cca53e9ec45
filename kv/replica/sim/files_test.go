package sim

import (
	"slices"

	"github.com/hashicorp/raft-wal/types"

	"pingd/integration/testkit/simdisk"
)

// walFiles implements types.VFS for one process. The disk has only one directory.
type walFiles struct{ m *mount }

func (v walFiles) ListDir(string) ([]string, error) { return v.m.List(), nil }
func (v walFiles) Delete(_, name string) error      { return v.m.Remove(name) }

func (v walFiles) Create(_, name string, size uint64) (types.WritableFile, error) {
	return writable(v.m.Create(name, int(size)))
}

func (v walFiles) OpenReader(_, name string) (types.ReadableFile, error) {
	return writable(v.m.Open(name))
}

func (v walFiles) OpenWriter(_, name string) (types.WritableFile, error) {
	return writable(v.m.Open(name))
}

// writable converts a file to an interface that is nil after an error.
func writable(f *simdisk.File, err error) (types.WritableFile, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

// walIndex implements types.MetaStore for one process. Its writes are atomic and synced.
type walIndex struct{ m *mount }

func (x walIndex) Load(string) (s types.PersistentState, err error) {
	x.m.d.Locked(func() { s = cloneState(x.m.d.walIndex) })
	return s, nil
}

func (x walIndex) CommitState(s types.PersistentState) error {
	if err := x.m.SyncError(); err != nil {
		return err
	}
	x.m.Commit(func() { x.m.d.walIndex = cloneState(s) })
	return nil
}

func (walIndex) GetStable([]byte) ([]byte, error) { return nil, nil }
func (walIndex) SetStable(_, _ []byte) error      { return nil }
func (walIndex) Close() error                     { return nil }

func cloneState(s types.PersistentState) types.PersistentState {
	s.Segments = slices.Clone(s.Segments)
	return s
}
