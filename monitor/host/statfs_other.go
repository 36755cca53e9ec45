//go:build !linux

package host

import "errors"

// measureSpace would measure the space of a file system, but is implemented only for Linux.
func measureSpace(string, *Space) error { return errors.ErrUnsupported }
