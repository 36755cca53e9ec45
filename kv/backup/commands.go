package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// The limits of one command, which are the same as in Redis.
const (
	maxWords = 1 << 20
	maxWord  = 512 << 20
)

// Errors of Commands.Next, wrapped with the position.
var (
	// ErrCommands means that the input is not a sequence of commands.
	ErrCommands = errors.New("not a sequence of Redis commands")
	// ErrLargeCommand means that a command exceeds the limit of the reader.
	ErrLargeCommand = errors.New("command is too large")
)

// Commands reads commands as a Redis server writes them to its replicas and its append-only file.
// Create it with NewCommands.
type Commands struct {
	in        *bufio.Reader
	limit     int64
	bytesRead int64
	end       int64 // offset of the end of the last complete command
}

// NewCommands returns a reader of r that accepts commands of up to limit bytes.
func NewCommands(r io.Reader, limit int64) *Commands {
	return &Commands{in: bufio.NewReaderSize(r, 64<<10), limit: limit}
}

// Offset returns the number of bytes up to the end of the latest command.
func (c *Commands) Offset() int64 { return c.end }

// Buffered reports whether there are bytes that can be read without waiting.
func (c *Commands) Buffered() bool { return c.in.Buffered() > 0 }

// Next returns the next command, which the caller may keep. After the last command it returns
// io.EOF.
//
// Other errors are io.ErrUnexpectedEOF if the input ends within a command, ErrCommands,
// ErrLargeCommand, and errors of the reader.
func (c *Commands) Next() ([][]byte, error) {
	n, err := c.readHeader('*')
	if err != nil {
		return nil, err
	}
	if n < 1 || n > maxWords {
		return nil, c.formatError("a command of %d words", n)
	}
	words, size := make([][]byte, 0, min(n, 64)), int64(0)
	for range n {
		length, err := c.readHeader('$')
		if err != nil {
			return nil, unexpectedEOF(err)
		}
		if length < 0 || length > maxWord {
			return nil, c.formatError("an argument of %d bytes", length)
		}
		size += length
		if size > c.limit {
			name := ""
			if len(words) > 0 {
				name = fmt.Sprintf(": %.32q", bytes.Join(words[:min(len(words), 2)], []byte(" ")))
			}
			return nil, fmt.Errorf("%w: more than %d bytes, before byte %d%s", ErrLargeCommand, c.limit, c.bytesRead, name)
		}
		word, err := c.readArgument(length)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
	}
	c.end = c.bytesRead
	return words, nil
}

// readHeader reads a line that consists of the byte kind and a number. Before a command it skips
// empty lines and annotations, which begin with #.
func (c *Commands) readHeader(kind byte) (int64, error) {
	for {
		line, err := c.in.ReadSlice('\n')
		c.bytesRead += int64(len(line))
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return 0, c.formatError("a line without an end")
		case errors.Is(err, io.EOF) && len(line) > 0:
			return 0, io.ErrUnexpectedEOF
		case err != nil:
			return 0, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if kind == '*' && (len(line) == 0 || line[0] == '#') {
			c.end = c.bytesRead
			continue
		}
		if len(line) < 2 || line[0] != kind {
			return 0, c.formatError("%.32q in place of %c and a number", line, kind)
		}
		n, err := strconv.ParseInt(string(line[1:]), 10, 64)
		if err != nil {
			return 0, c.formatError("%.32q is not a number", line[1:])
		}
		return n, nil
	}
}

// readArgument reads n bytes and the line ending after them. Memory grows only as the bytes arrive.
func (c *Commands) readArgument(n int64) ([]byte, error) {
	const step = 1 << 20
	word := make([]byte, 0, min(n, step))
	for int64(len(word)) < n {
		from := len(word)
		word = append(word, make([]byte, min(n-int64(from), step))...)
		got, err := io.ReadFull(c.in, word[from:])
		c.bytesRead += int64(got)
		if err != nil {
			return nil, unexpectedEOF(err)
		}
	}
	var end [2]byte
	got, err := io.ReadFull(c.in, end[:])
	c.bytesRead += int64(got)
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	if string(end[:]) != "\r\n" {
		return nil, c.formatError("an argument is longer than its announced length")
	}
	return word, nil
}

// unexpectedEOF converts io.EOF, for an input that ends inside a command.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (c *Commands) formatError(format string, args ...any) error {
	return fmt.Errorf("%w: %s, before byte %d", ErrCommands, fmt.Sprintf(format, args...), c.bytesRead)
}
