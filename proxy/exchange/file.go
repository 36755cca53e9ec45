package exchange

import (
	"net/http"
	"os"
	"strconv"

	"pingd/proxy/http1"
)

// File is a response that the proxy serves from a static file. The zero value means that there is
// no such response.
type File struct {
	Status int
	// Headers holds complete header lines that describe the file.
	Headers []byte
	// Offset and Size give the range that is sent. TotalSize is the size of the complete file.
	Offset, Size, TotalSize int64
	// Either Body or Source provides the content. Body holds the bytes of the range, and must never
	// change. Source is the open file, positioned at Offset; it requires an engine with
	// Env.AllFeatures, and the machine closes it.
	Body   []byte
	Source *os.File
}

// serveFile responds with the file that the Router has put into the plan.
func (m *Machine) serveFile() {
	env, file := m.env, &m.File
	env.Config.Gate.CountOwnResponse(file.Status)
	// The connection cannot be kept if a part of the request body is unread. It is also closed
	// during a shutdown, and while other clients wait for a slot.
	closing := !m.body.done || !m.req.KeepAlive() || env.Stopping || env.Config.Gate.Crowded()
	m.afterResponse = lingerIf(closing)
	m.Record.Status, m.Record.End = file.Status, EndOK
	m.toClient.prepare(env.toClient)
	before := len(m.toClient.buf) // where this response begins in the output
	m.toClient.buf = file.appendHeaders(m.toClient.buf, env.dates.At(env.Now), m.id, closing, m.req.Minor())
	m.editResponse(before)
	m.trimSentPrefix(before)
	m.stage, m.progressAt = stageFlushing, env.Now
	m.actions |= SendClient
	switch {
	case m.req.Method == http1.HEAD || file.Size == 0:
		file.closeSource()
	case file.Source != nil:
		m.stage = stageSendingFile
		m.actions |= SendFile
	default:
		m.Record.Out = file.Size
		m.queueBody(file.Body)
	}
	env.keepGrownBuffer(&m.toClient)
	m.updateDeadline()
}

// appendHeaders appends the status line and the headers of the response. date is the value of Date,
// and id the request ID, if any. closing says that the connection ends after the response, and
// minor is the minor HTTP version of the request.
func (f *File) appendHeaders(b, date, id []byte, closing bool, minor int) []byte {
	b = append(b, "HTTP/1.1 "...)
	b = strconv.AppendInt(b, int64(f.Status), 10)
	b = append(b, ' ')
	b = append(b, http.StatusText(f.Status)...)
	b = append(b, '\r', '\n')
	b = append(b, f.Headers...)
	switch f.Status {
	case http.StatusPartialContent:
		b = append(b, "Content-Range: bytes "...)
		b = strconv.AppendInt(b, f.Offset, 10)
		b = append(b, '-')
		b = strconv.AppendInt(b, f.Offset+f.Size-1, 10)
		b = append(b, '/')
		b = strconv.AppendInt(b, f.TotalSize, 10)
		b = append(b, '\r', '\n')
	case http.StatusRequestedRangeNotSatisfiable:
		b = append(b, "Content-Range: bytes */"...)
		b = strconv.AppendInt(b, f.TotalSize, 10)
		b = append(b, '\r', '\n')
	}
	if f.Status != http.StatusNotModified {
		b = append(b, "Content-Length: "...)
		b = strconv.AppendInt(b, f.Size, 10)
		b = append(b, '\r', '\n')
	}
	b = append(b, "Date: "...)
	b = append(b, date...)
	if len(id) > 0 {
		b = append(b, "\r\nX-Request-Id: "...)
		b = append(b, id...)
	}
	switch {
	case closing:
		b = append(b, "\r\nConnection: close"...)
	case minor == 0:
		b = append(b, "\r\nConnection: keep-alive"...)
	}
	return append(b, "\r\n\r\n"...)
}

// Close discards the response and closes its file.
func (f *File) Close() {
	f.closeSource()
	*f = File{}
}

func (f *File) closeSource() {
	if f.Source != nil {
		_ = f.Source.Close() // it was only read
		f.Source = nil
	}
}

// FileSent reports that n bytes of the plan's file were written to the client.
func (m *Machine) FileSent(n int64) {
	m.Record.Out += n
	if m.stage == stageSendingFile && m.Record.Out == m.File.Size {
		m.stage = stageFlushing
		m.finish()
	}
}
