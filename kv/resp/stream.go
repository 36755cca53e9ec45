package resp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// A streamed string in RESP3 is a string whose length is not known at its start. pingd sends
// backups this way. The string is a sequence of chunks, in which every item is followed by CRLF:
//
//	$?  ;<n> n bytes  ;<n> n bytes  ...  ;0

const (
	streamChunk    = 64 << 10 // bytes that StreamWriter collects for one chunk
	streamMaxChunk = 16 << 20 // bytes of a chunk that StreamReader accepts
)

// StreamWriter sends the bytes written to it as a streamed string. It is not safe for
// concurrent use.
type StreamWriter struct {
	send func([]byte) error
	buf  []byte // content that has not been sent yet
	sent int64  // bytes of content in earlier chunks
	out  []byte // the encoded bytes for the next call of send
}

// NewStreamWriter returns a StreamWriter that calls send with each chunk.
func NewStreamWriter(send func([]byte) error) *StreamWriter {
	return &StreamWriter{send: send, out: []byte("$?" + crlf)}
}

// Write buffers p and sends the buffer once it is large enough for a chunk.
func (w *StreamWriter) Write(p []byte) (int, error) {
	w.buf = append(w.buf, p...)
	if len(w.buf) < streamChunk {
		return len(p), nil
	}
	return len(p), w.flush()
}

func (w *StreamWriter) flush() error {
	if len(w.buf) > 0 {
		w.out = strconv.AppendInt(append(w.out, ';'), int64(len(w.buf)), 10)
		w.out = append(append(append(w.out, crlf...), w.buf...), crlf...)
	}
	w.sent += int64(len(w.buf))
	w.buf = w.buf[:0]
	err := w.send(w.out)
	w.out = w.out[:0]
	return err
}

// Close sends the remaining bytes and the final empty chunk. If that chunk is missing, the receiver
// knows that the string is incomplete.
func (w *StreamWriter) Close() error {
	if err := w.flush(); err != nil {
		return err
	}
	return w.send([]byte(";0" + crlf))
}

// Bytes returns how many bytes of content have been sent.
func (w *StreamWriter) Bytes() int64 { return w.sent }

// StreamReader reads the content of a streamed string. It ends with io.EOF after
// the string's end, and with io.ErrUnexpectedEOF if the input ends before.
type StreamReader struct {
	r    *bufio.Reader
	left int  // bytes of the current chunk still to come
	open bool // the line end of the current chunk is still to come
	done bool
}

// NewStreamReader reads the start of a streamed string from r. It returns an error reply as
// a ReplyError.
func NewStreamReader(r *bufio.Reader) (*StreamReader, error) {
	line, err := readLine(r)
	switch {
	case err != nil:
		return nil, err
	case line == "$?":
		return &StreamReader{r: r}, nil
	case len(line) > 0 && line[0] == '-':
		return nil, ReplyError(line[1:])
	}
	return nil, fmt.Errorf("read streamed string: it begins with %.40q", line)
}

// ReplyError is the text of an error reply.
type ReplyError string

// Error returns the text.
func (e ReplyError) Error() string { return string(e) }

// ReadLine reads one reply of a single line, such as a status. It returns an error reply as
// a ReplyError.
func ReadLine(r *bufio.Reader) (string, error) {
	line, err := readLine(r)
	if err == nil && len(line) > 0 && line[0] == '-' {
		err = ReplyError(line[1:])
	}
	return line, err
}

// readLine reads a line without its end.
func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return "", err // including bufio.ErrBufferFull: valid lines are short
	}
	if len(line) < 2 || line[len(line)-2] != '\r' {
		return "", fmt.Errorf("read reply: line %.40q does not end with CRLF", line)
	}
	return string(line[:len(line)-2]), nil
}

// Read reads the content of the string.
func (s *StreamReader) Read(p []byte) (int, error) {
	for s.left == 0 {
		if s.done {
			return 0, io.EOF
		}
		if err := s.next(); err != nil {
			return 0, err
		}
	}
	n, err := s.r.Read(p[:min(len(p), s.left)])
	s.left -= n
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// next reads the start of the next chunk.
func (s *StreamReader) next() error {
	if s.open {
		if line, err := readLine(s.r); err != nil || line != "" {
			return errors.Join(errBadChunk, err)
		}
		s.open = false
	}
	line, err := readLine(s.r)
	if err != nil {
		return err
	}
	if len(line) < 2 || line[0] != ';' {
		return errBadChunk
	}
	n, ok := parseInt([]byte(line[1:]))
	if !ok || n < 0 || n > streamMaxChunk {
		return errBadChunk
	}
	s.left = int(n)
	s.open, s.done = n > 0, n == 0
	return nil
}

var errBadChunk = errors.New("read streamed string: malformed chunk")
