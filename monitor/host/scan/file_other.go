//go:build !linux

package scan

import (
	"errors"
	"io"
	"os"
)

// File is an open file. Outside Linux it is used only by tests, which read recorded copies of
// /proc.
type File struct{ f *os.File }

// Open opens the file at path for reading.
func Open(path string) (File, error) {
	f, err := os.Open(path)
	return File{f}, err
}

// ReadAll reads the whole file, at most MaxFileSize bytes, into buf. It returns buf, which may
// have grown, and the bytes read.
func (f File) ReadAll(buf []byte) (grown, data []byte, err error) {
	for {
		n, err := f.f.ReadAt(buf, 0)
		switch {
		case errors.Is(err, io.EOF):
			return buf, buf[:n], nil
		case err != nil:
			return buf, nil, err
		case len(buf) >= MaxFileSize:
			return buf, buf[:n], nil
		}
		buf = make([]byte, 2*len(buf))
	}
}

// Close closes the file. On the zero File it does nothing.
func (f File) Close() {
	if f.f != nil {
		_ = f.f.Close() // nothing was written, so the error does not matter
	}
}
