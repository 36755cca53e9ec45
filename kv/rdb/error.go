package rdb

import (
	"errors"
	"fmt"
	"io"
)

// Errors of Read, wrapped with the cause and the position in the file.
var (
	// ErrFormat means that the input is not an RDB file, or is damaged.
	ErrFormat = errors.New("not an intact RDB file")
	// ErrVersion means that the file has a version, or a type of a newer version, that this
	// package does not support.
	ErrVersion = errors.New("unsupported RDB version")
	// ErrChecksum means that the file could be parsed but differs from what was written.
	ErrChecksum = errors.New("checksum of the RDB file does not match: it is damaged")
)

// formatError returns an ErrFormat with the current position.
func (s *source) formatError(format string, args ...any) error {
	return fmt.Errorf("%w: %s, before byte %d", ErrFormat, fmt.Sprintf(format, args...), s.offset())
}

// readError wraps an error of the underlying reader. A truncated input becomes an ErrFormat.
func (s *source) readError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: unexpected end after byte %d", ErrFormat, s.offset())
	}
	return fmt.Errorf("read RDB file at byte %d: %w", s.offset(), err)
}
