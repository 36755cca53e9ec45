//go:build !linux

package host

import "errors"

func measureSpace(string, *Space) error { return errors.ErrUnsupported }
