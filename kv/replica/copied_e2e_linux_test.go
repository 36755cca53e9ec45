//go:build e2e

package replica

import (
	"testing"

	"pingd/integration/testkit"
)

// A node that starts on a copy of a running node's data directory must exit. The other tests of
// copies fake the identity of a directory, whereas this test asks the file system (realIdentities).
// It needs TMPDIR on a file system that can detect copies, such as ext4, XFS or tmpfs.
func TestFileSystemDetectsCopy(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		c.realIdentities = true
		checkCopyIsRefused(t, c)
	})
}
