//go:build !linux

package scan

import (
	"io"
	"strconv"
)

// NumericEntries calls fn for each entry of the directory f that is a number.
func NumericEntries(f File, _ []byte, fn func(n int)) error {
	if _, err := f.f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	names, err := f.f.Readdirnames(-1)
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil {
			fn(n)
		}
	}
	return err
}
