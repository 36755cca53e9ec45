package perconn

import (
	"errors"
	"io"
	"os"
)

// sendFile performs exchange.SendFile.
func (c *client) sendFile() {
	f := &c.m.File
	n, err := c.conn.SendFile(f.Source, f.Size, c.e.cfg.Timeouts.Body, &c.buf)
	c.buf.Return()
	c.updateTime()
	c.m.FileSent(n)
	switch {
	case n == f.Size:
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.m.Expired()
	case errors.Is(err, io.ErrUnexpectedEOF): // the file was truncated while it was being sent
		c.m.Cut()
	default:
		c.reportFailure(c.m.ClientFailed)
	}
}
