//go:build !linux

package logstore

import (
	"errors"
	"os"
)

// punchHole is not supported: truncated segments keep their space.
func punchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }
