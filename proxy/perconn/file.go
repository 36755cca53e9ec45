package perconn

import (
	"errors"
	"io"
	"os"
)

// sendFile performs the machine's action SendFile: it writes a static file to the client, and
// reports the outcome to the machine.
func (c *client) sendFile() {
	file := &c.machine.File
	n, err := c.conn.SendFile(file.Source, file.Size, c.engine.cfg.Timeouts.Body, &c.buf)
	c.buf.Return() // SendFile may have borrowed a buffer from the pool
	c.updateTime()
	c.machine.FileSent(n)
	switch {
	case n == file.Size: // success
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.machine.Expired()
	case errors.Is(err, io.ErrUnexpectedEOF):
		// The file was truncated while it was being sent. Only aborting the connection tells the client.
		c.machine.Cut()
	default:
		c.reportFailure(c.machine.ClientFailed)
	}
}
