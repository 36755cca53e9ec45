package fastcgi

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"pingd/proxy/http1"
)

// Conn is a connection to a FastCGI application for one request. One goroutine may read while
// another writes.
type Conn struct {
	net.Conn
	site  *Site
	addrs Addrs
	log   func(string)

	// These fields belong to the writing goroutine.
	*requestBuffer // nil before the request and after it has been written
	writeState     writeState
	script         script
	bodyKind       http1.BodyKind
	bodyLeft       int64 // bytes that remain of a body with a Content-Length
	chunks         http1.Chunked
	spool          spool // collects a chunked body
	unsent         int   // bytes at the end of out that have not been written
	owesByte       bool  // see Write

	// These fields belong to the reading goroutine.
	parser   recordParser
	in       *responseBuffer
	unread   []byte // the part of in.raw that has not been parsed
	ready    []byte // HTTP/1.1 text that Read returns next
	response response
	readDone bool  // the response has ended
	readErr  error // what Read returns once readDone is set and ready is empty

	// The writer passes information to the reader in these fields, which mu guards.
	mu           sync.Mutex
	ownResponses []byte // responses that do not come from the application
	ownIsFinal   bool   // nothing follows ownResponses
	bodiless     bool   // the request is HEAD
}

// writeState says what Write does with its input.
type writeState uint8

const (
	writingHeaders writeState = iota // collect the request headers
	writingBody                      // pass the body to the application
	discarding                       // drop the input, because the request has been refused
)

// requestBuffer holds the pooled buffers for writing a request.
type requestBuffer struct {
	headers []byte // the HTTP/1.1 header section, as far as it has arrived
	request http1.Request
	out     []byte // FastCGI records to write
}

var requestBuffers = sync.Pool{New: func() any { return new(requestBuffer) }}

// responseBuffer holds the pooled buffers for reading a response.
type responseBuffer struct {
	raw  [16 << 10]byte
	text []byte // the translated headers, and the part of the body that arrived with them
}

var responseBuffers = sync.Pool{New: func() any { return new(responseBuffer) }}

// NewConn returns a Conn that sends one request to site over c. log receives the lines that the
// application writes to its standard error.
func NewConn(c net.Conn, site *Site, addrs Addrs, log func(text string)) *Conn {
	return &Conn{Conn: c, site: site, addrs: addrs, log: log}
}

// DelayedByOthers always returns false. Its presence tells package rawconn that a write can be
// continued after its deadline has expired.
func (c *Conn) DelayedByOthers() bool { return false }

// BlocksOnEmptyRead tells package rawconn that a Read into an empty buffer waits until a part of
// the response is available.
func (c *Conn) BlocksOnEmptyRead() {}

// Ready reports whether Read would return without waiting.
func (c *Conn) Ready() bool { return len(c.ready) > 0 || c.readDone }

// Write translates a part of the request and sends it. If the deadline expires while records are
// still unsent, Write reports the last translated byte as unwritten (owesByte). The caller
// therefore calls Write again, which sends the records and skips that byte.
func (c *Conn) Write(p []byte) (n int, err error) {
	if c.owesByte && len(p) > 0 {
		if err := c.flush(); err != nil {
			return 0, err
		}
		c.owesByte, n = false, 1
	}
	for n < len(p) {
		m, err := c.translate(p[n:min(len(p), n+maxContent)])
		if err != nil {
			return n, err
		}
		n += m
		if err := c.flush(); err != nil {
			c.owesByte = true
			return n - 1, err
		}
	}
	return n, nil
}

// flush writes the queued records. If a spooled body is complete, it writes that too.
func (c *Conn) flush() error {
	for c.requestBuffer != nil {
		for c.unsent > 0 {
			n, err := c.Conn.Write(c.out[len(c.out)-c.unsent:])
			c.unsent -= n
			if err != nil {
				return err
			}
		}
		c.out = c.out[:0]
		switch {
		case c.requestWritten():
			requestBuffers.Put(c.requestBuffer)
			c.requestBuffer = nil
			return nil
		case !c.chunks.Done():
			return nil
		}
		part, err := c.spool.next()
		if err != nil {
			return err
		}
		c.queueRecord(stdin, part)
		if c.spool.size == 0 {
			c.queueRecord(stdin, nil)
		}
	}
	return nil
}

// requestWritten reports whether the entire request has been turned into records or discarded.
func (c *Conn) requestWritten() bool {
	switch {
	case c.writeState == discarding:
		return true
	case c.bodyKind == http1.ChunkedBody:
		return c.chunks.Done() && c.spool.size == 0
	}
	return c.writeState == writingBody && c.bodyLeft == 0
}

// queueRecord queues a record for the application. Records of the type params carry the CGI
// variables, stdin the request body, and stdout the response. An empty record ends the stream of
// its type.
func (c *Conn) queueRecord(kind recordType, content []byte) {
	c.out = appendRecord(c.out, kind, content)
	c.unsent = len(c.out)
}

// translate turns a prefix of p into records, and returns the length of that prefix.
func (c *Conn) translate(p []byte) (int, error) {
	switch {
	case c.writeState == discarding:
		return len(p), nil
	case c.writeState == writingHeaders:
		return c.parseHeaders(p)
	case c.bodyKind == http1.ChunkedBody && !c.chunks.Done():
		n, data, herr := c.chunks.Next(p)
		if herr != nil {
			return n, herr
		}
		if err := c.spool.add(data); err != nil {
			c.log("could not buffer a request body of unknown length: " + err.Error())
			c.refuse(errBodyNotSpooled)
			return len(p), nil
		}
		if c.chunks.Done() {
			c.queueParams(strconv.AppendInt(nil, c.spool.size, 10))
			if c.spool.size == 0 {
				c.queueRecord(stdin, nil)
			}
		}
		return n, nil
	case c.bodyLeft > 0:
		data := p[:min(int64(len(p)), c.bodyLeft)]
		c.queueRecord(stdin, data)
		c.bodyLeft -= int64(len(data))
		if c.bodyLeft == 0 {
			c.queueRecord(stdin, nil)
		}
		return len(data), nil
	}
	return len(p), nil // ignore anything after the request
}

// Responses that this package generates without asking the application.
var (
	errNoScript       = &http1.Error{Status: 404, Reason: "there is no such file or script"}
	errBodyNotSpooled = &http1.Error{Status: 413, Reason: "the request body has no Content-Length and is too large to buffer"}
)

// errMalformedRequest indicates a bug in the caller, which should have validated the request.
var errMalformedRequest = errors.New("malformed HTTP/1.1 request")

// parseHeaders collects the request headers. Once they are complete, it finds the script and starts
// the FastCGI request. It returns how many bytes of p it has used.
func (c *Conn) parseHeaders(p []byte) (int, error) {
	if c.requestBuffer == nil {
		c.requestBuffer = requestBuffers.Get().(*requestBuffer)
		c.headers = c.headers[:0]
	}
	before := len(c.headers)
	if before == 0 {
		c.request.Reset(http1.Limits{HeaderBytes: 1<<16 - 1}) // the proxy has checked the size, and then added headers
	}
	c.headers = append(c.headers, p...)
	size, herr := c.request.Parse(c.headers)
	switch {
	case herr != nil:
		return 0, errMalformedRequest
	case size == 0:
		return len(p), nil
	}
	c.headers, c.writeState = c.headers[:size], writingBody
	if c.request.Method == http1.HEAD {
		c.mu.Lock()
		c.bodiless = true
		c.mu.Unlock()
	}
	path, _, _ := bytes.Cut(c.request.Path(c.headers), []byte("?"))
	var ok bool
	c.script, ok = c.site.findScript(string(path))
	if !ok {
		c.refuse(errNoScript)
		return size - before, nil
	}
	c.bodyKind, c.bodyLeft = c.request.Body()
	if c.bodyKind == http1.ChunkedBody {
		c.chunks.Reset(false /* response */)
	} else {
		c.queueParams(c.request.Value(c.headers, "content-length"))
		if c.bodyKind == http1.NoBody {
			c.queueRecord(stdin, nil)
		}
	}
	if c.request.Expect100 && c.bodyKind != http1.NoBody { // FastCGI has no interim responses
		c.queueOwnResponse("HTTP/1.1 100 Continue\r\n\r\n", false /* final */)
	}
	return size - before, nil
}

// queueParams queues the records that begin the request and carry its parameters. length is the
// value for CONTENT_LENGTH.
func (c *Conn) queueParams(length []byte) {
	const responder = 1
	// The content is the role (2 bytes), the flags (none, so the application closes the connection
	// afterwards) and 5 reserved bytes.
	c.out = appendRecord(c.out, beginRequest, []byte{0, responder, 0, 0, 0, 0, 0, 0})
	at := len(c.out)
	c.out = c.site.appendParams(openRecord(c.out), &c.request, c.headers, c.script, length, c.addrs)
	c.out = closeRecord(c.out, at, params)
	c.queueRecord(params, nil)
}

// queueOwnResponse passes a response that does not come from the application to the reader. If
// final is true, nothing follows it.
func (c *Conn) queueOwnResponse(text string, final bool) {
	c.mu.Lock()
	c.ownResponses, c.ownIsFinal = append(c.ownResponses, text...), final
	c.mu.Unlock()
}

// refuse responds with e without asking the application. It closes the connection in order to wake
// the reader.
func (c *Conn) refuse(e *http1.Error) {
	text := e.Reason + "\n"
	c.queueOwnResponse("HTTP/1.1 "+strconv.Itoa(e.Status)+" "+http.StatusText(e.Status)+"\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: "+
		strconv.Itoa(len(text))+"\r\n\r\n"+text, true /* final */)
	c.writeState, c.unsent = discarding, 0
	_ = c.Conn.Close()
}

// Read returns the next part of the response as HTTP/1.1 text. It waits if none is available.
func (c *Conn) Read(p []byte) (n int, err error) {
	for {
		if len(c.ready) == 0 {
			c.takeOwnResponses()
		}
		if len(c.ready) > 0 {
			m := copy(p[n:], c.ready)
			c.ready = c.ready[m:]
			n += m
			if n == len(p) {
				return n, nil
			}
		}
		switch {
		case len(c.unread) > 0 && !c.readDone:
			c.parseRecord()
		case n > 0:
			return n, nil
		case c.readDone:
			return 0, c.readErr
		default:
			if err := c.receive(); err != nil {
				return 0, err
			}
		}
	}
}

// receive reads once from the application.
func (c *Conn) receive() error {
	if c.in == nil {
		c.in = responseBuffers.Get().(*responseBuffer)
	}
	n, err := c.Conn.Read(c.in.raw[:])
	c.unread = c.in.raw[:n]
	if err == nil {
		return nil
	}
	c.takeOwnResponses()
	if c.readDone { // refuse has closed the connection
		return nil
	}
	if errors.Is(err, io.EOF) && c.response.headersDone {
		return io.ErrUnexpectedEOF // only an endRequest record ends a response properly
	}
	return err
}

// takeOwnResponses makes the queued own responses available to Read.
func (c *Conn) takeOwnResponses() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ready, c.ownResponses = c.ownResponses, nil
	if c.ownIsFinal && !c.readDone {
		c.readDone, c.readErr = true, io.EOF
	}
}

// logStderr logs a line from the application. The message of php-fpm for a missing script does not
// even name the file, so it gets a hint.
func (c *Conn) logStderr(text string) {
	if strings.HasSuffix(text, "Primary script unknown") {
		text += ": the application cannot find or read the script in " + c.site.Root + "; use fastcgi-root=/srv/www to give the directory as the application sees it"
	}
	c.log(text)
}

// parseRecord handles the next part of a record.
func (c *Conn) parseRecord() {
	n, kind, data, last, err := c.parser.Next(c.unread)
	c.unread = c.unread[n:]
	switch {
	case err != nil && c.response.headersDone:
		c.finish(err)
	case err != nil:
		c.log("the response is not FastCGI; if the backend speaks HTTP, remove proto=fastcgi")
		c.ready = []byte("not HTTP\r\n\r\n") // makes the proxy report an invalid response
		c.finish(io.EOF)
	case kind == stdout && c.response.headersDone:
		c.ready = data
	case kind == stdout:
		c.in.text = c.response.translateHeaders(c.in.text[:0], data, c.bufferedBodySize())
		c.ready = c.in.text
	case kind == stderr:
		c.response.logLines(data, last, c.logStderr)
	case kind == endRequest && last:
		c.finish(io.EOF)
	}
}

// bufferedBodySize returns the number of body bytes in c.unread if the response ends there, and -1
// otherwise. Knowing the size allows a short response to get a Content-Length.
func (c *Conn) bufferedBodySize() (size int) {
	c.mu.Lock()
	bodiless := c.bodiless
	c.mu.Unlock()
	if bodiless {
		return -1
	}
	ahead := c.parser
	for p := c.unread; len(p) > 0; {
		n, kind, data, last, err := ahead.Next(p)
		p = p[n:]
		switch {
		case err != nil:
			return -1
		case kind == stdout:
			size += len(data)
		case kind == endRequest && last:
			return size
		}
	}
	return -1
}

// finish ends the response. Read will return err after the remaining text.
func (c *Conn) finish(err error) {
	c.readDone, c.readErr = true, err
	c.unread = nil
	responseBuffers.Put(c.in)
	c.in = nil
}

// Close closes the connection.
func (c *Conn) Close() error {
	c.spool.close()
	return c.Conn.Close()
}
