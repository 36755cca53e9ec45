//go:build !linux

package history

import (
	"math"
	"os"
)

// diskSpace assumes a large disk where it cannot be measured.
func diskSpace(string) (free, size int64, err error) { return math.MaxInt64, math.MaxInt64, nil }

// lockFile does nothing. Only on Linux is the history locked against a second process.
func lockFile(*os.File) error { return nil }
