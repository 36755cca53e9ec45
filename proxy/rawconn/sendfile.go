package rawconn

import (
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// sendFileChunk is how much of a file is sent before the write deadline is renewed.
const sendFileChunk = 4 << 20

// SendFile writes the next size bytes of f, and returns how many it has written. It fails if no
// byte can be written for the duration stall, and returns io.ErrUnexpectedEOF if f is too short.
// Over plain TCP the kernel copies the file. Otherwise the data goes through a buffer from lease.
func (c *Conn) SendFile(f *os.File, size int64, stall time.Duration, lease Lease) (sent int64, err error) {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return c.copyFile(f, size, stall, lease.Take())
	}
	defer func() { c.out.deadline = 0 }() // the deadlines below replace the one that Conn.Write remembers
	for sent < size {
		_ = c.SetWriteDeadline(Now().After(stall).Time())
		n, err := tcp.ReadFrom(&io.LimitedReader{R: f, N: min(size-sent, sendFileChunk)})
		sent += n
		switch {
		case err != nil && (n == 0 || !errors.Is(err, os.ErrDeadlineExceeded)): // a timeout after some progress is no failure
			return sent, err
		case err == nil && n == 0:
			return sent, io.ErrUnexpectedEOF
		}
	}
	return sent, nil
}

// copyFile is SendFile for a connection that the kernel cannot copy to, such as TLS.
func (c *Conn) copyFile(f *os.File, size int64, stall time.Duration, buf []byte) (sent int64, err error) {
	for sent < size {
		n, err := f.Read(buf[:min(int64(len(buf)), size-sent)])
		if n == 0 {
			return sent, errors.Join(io.ErrUnexpectedEOF, err)
		}
		if err := c.Write(buf[:n], stall); err != nil {
			return sent, err
		}
		sent += int64(n)
	}
	return sent, nil
}
