//go:build e2e

package replica

import (
	"testing"

	"pingd/integration/testkit"
)

// The other tests of copies do not ask the file system whether a directory is a copy. This test
// needs TMPDIR on a file system that can detect copies, such as ext4, XFS or tmpfs.
func TestFileSystemDetectsCopy(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		c.realIdentities = true
		checkCopyIsRefused(t, c)
	})
}
