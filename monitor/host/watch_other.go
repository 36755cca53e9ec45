//go:build !linux

package host

import "errors"

// treeWatch does nothing on systems without cgroups.
type treeWatch struct{}

func (*treeWatch) open() error         { return errors.ErrUnsupported }
func (*treeWatch) add(string)          {}
func (*treeWatch) changed([]byte) bool { return false }
func (*treeWatch) close()              {}
